"""Adapters for AWS: Auto Scaling, Parameter Store, Route 53, S3, secrets, alarms, Lambda and CloudFormation."""

import logging

# Lambda's application log level sets the level of the root logger. At DEBUG, botocore would log the values of secrets,
# urllib3 signed URLs, and hpack etcd's token. The limit is here because every function imports this package.
for _library in ("botocore", "urllib3", "hpack"):
    logging.getLogger(_library).setLevel(logging.WARNING)
