"""A process that loads a handler at Lambda's log level DEBUG, and then passes a secret through each library.

Its arguments are the handler's module and the URL of a stand-in for Secrets Manager.
"""

import importlib
import logging
import sys

import boto3
import hpack
import urllib3

if __name__ == "__main__":
    module, endpoint = sys.argv[1:]
    logging.basicConfig(level=logging.DEBUG, stream=sys.stdout, format="LOGGER=%(name)s %(message)s")
    importlib.import_module(module)

    secrets = boto3.Session("key", "secret", region_name="eu-west-1").client("secretsmanager", endpoint_url=endpoint)
    secret = secrets.get_secret_value(SecretId="ca")["SecretString"]
    urllib3.request("GET", f"{endpoint}/?X-Amz-Security-Token={secret}")
    hpack.Encoder().encode({"token": secret})
