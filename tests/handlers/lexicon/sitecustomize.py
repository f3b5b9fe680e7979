"""Sends the library's requests to the test's server on 127.0.0.1:$TEST_PORT. Python loads this through PYTHONPATH.

Most providers have no setting for their address, and neither has Debian's boto.
"""

import os
import re

LOCAL = f"http://127.0.0.1:{os.environ['TEST_PORT']}"

if os.environ["LEXICON_PROVIDER"] == "route53":
    import boto3

    client = boto3.client
    # boto needs a region when it is given an address.
    boto3.client = lambda *args, **options: client(*args, endpoint_url=LOCAL, region_name="us-east-1", **options)
else:
    import requests

    request = requests.Session.request

    def redirected(session, method, url, **options):
        return request(session, method, re.sub("^https:/", LOCAL, url), **options)

    requests.Session.request = redirected

# Plays a later release of the library, in which the provider has one more option.
if option := os.environ.get("TEST_NEW_OPTION"):
    import importlib

    provider = importlib.import_module(f"lexicon._private.providers.{os.environ['LEXICON_PROVIDER']}").Provider
    configure = provider.configure_parser
    provider.configure_parser = lambda parser: (configure(parser), parser.add_argument(option))
