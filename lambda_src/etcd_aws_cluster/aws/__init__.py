"""Adapters for AWS: Auto Scaling, Parameter Store, Route 53, S3, secrets, alarms, Lambda and CloudFormation."""
