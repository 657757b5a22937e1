"""Lets all boto3 sessions of a test process share AWS's API models.

Otherwise each session reads the models again, and each client builds its methods again: EC2 has more than 700. Neither
depends on the session. Each client still has its own credentials, endpoint, event handlers and retries.
"""

from functools import cache

import botocore.session
import pytest
from botocore.client import ClientCreator


@pytest.fixture(scope="session", autouse=True)
def _share_api_models():
    load_model = ClientCreator._load_service_model
    create_methods = ClientCreator._create_methods
    models = {}
    methods = {}

    def shared_model(creator, service, api_version=None):
        key = (creator._loader, service, api_version)
        if key not in models:
            models[key] = load_model(creator, service, api_version)
        return models[key]

    def shared_methods(creator, model):
        if model not in methods:
            methods[model] = create_methods(creator, model)
        return dict(methods[model])  # a copy, because boto3 adds methods such as upload_file

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(botocore.session, "create_loader", cache(botocore.session.create_loader))
        patch.setattr(ClientCreator, "_load_service_model", shared_model)
        patch.setattr(ClientCreator, "_create_methods", shared_methods)
        yield
