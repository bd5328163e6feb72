"""grpcio with the stubs of Envoy's own API, against a node that admits two requests of a user in a day.

    python grpcio_client.py HOST:PORT CA_FILE TOKEN"""
import pathlib
import sys

import grpc
from envoy.extensions.common.ratelimit.v3.ratelimit_pb2 import RateLimitDescriptor
from envoy.service.ratelimit.v3.rls_pb2 import RateLimitRequest, RateLimitResponse


def request(user, **options):
    entry = RateLimitDescriptor.Entry(key="user", value=user)
    return RateLimitRequest(domain="clients", descriptors=[RateLimitDescriptor(entries=[entry], **options)])


address, ca, token = sys.argv[1:]
credentials = grpc.composite_channel_credentials(grpc.ssl_channel_credentials(pathlib.Path(ca).read_bytes()),
                                                 grpc.access_token_call_credentials(token))
with grpc.secure_channel(address, credentials, [("grpc.enable_http_proxy", 0)]) as channel:
    ask = channel.unary_unary("/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit",
                              RateLimitRequest.SerializeToString, RateLimitResponse.FromString)
    status = ask(request("first"), timeout=30).statuses[0]
    assert (status.code, status.limit_remaining) == (RateLimitResponse.OK, 1), status
    assert status.current_limit == RateLimitResponse.RateLimit(name="daily", requests_per_unit=2, unit="DAY"), status
    assert 0 < status.duration_until_reset.seconds <= 86400, status

    look = request("first", hits_addend={"value": 0}, limit={"requests_per_unit": 9, "unit": "DAY"})
    assert ask(look, timeout=30).statuses[0].limit_remaining == 8

    calls = [ask.future(request(f"user-{i % 500}"), timeout=60) for i in range(2000)]
    assert sum(call.result().overall_code == RateLimitResponse.OK for call in calls) == 1000

    assert ask(request("x" * 500000), timeout=30).overall_code == RateLimitResponse.OK
    assert ask.future(RateLimitRequest(), timeout=30).code() == grpc.StatusCode.UNKNOWN
    assert ask(request("x" * 2**20), timeout=30).overall_code == RateLimitResponse.OVER_LIMIT
