"""Runs the recipes for Istio and Envoy Gateway in a real Envoy, without either control plane.

The functions here turn a recipe into the filter, cluster and listener options that Istio 1.32 and Envoy Gateway 1.10
make of it. They fail on a field that they do not know."""
import json

import yaml

import gateway
import programs

TYPE = "type.googleapis.com/envoy.extensions."
CLUSTER = "headroom"


def fields(mapping, *names):
    """The values of these keys, None for one that is missing. There must be no others."""
    assert set(mapping) <= set(names), f"not translated: {set(mapping) - set(names)}"
    return [mapping.get(name) for name in names]


def seconds(duration):
    return f"{int(duration[:-2]) / 1000}s" if duration.endswith("ms") else duration


def exact(name):
    return {"exact": name}


def with_wildcard(name):
    if name.startswith("*"):
        return {"suffix": name[1:]}
    return {"prefix": name[:-1]} if name.endswith("*") else exact(name)


def matchers(names, matcher):
    return {"patterns": [{**matcher(name), "ignore_case": True} for name in names]}


def http_service(host, prefix, timeout):
    return {"path_prefix": prefix, "server_uri": {"uri": f"http://{host}", "cluster": CLUSTER, "timeout": timeout}}


def istio(site):
    """For an ingress gateway. It leaves out the RBAC filter with which Istio selects the requests to check."""
    mesh, policy = (yaml.safe_load(site.copy(f"istio-{name}.yaml").read_text())["spec"] for name in ("mesh", "policy"))
    (provider,) = mesh["meshConfig"]["extensionProviders"]
    assert (policy["action"], policy["provider"]) == ("CUSTOM", {"name": provider["name"]})
    host, _, prefix, timeout, fail_open, status, included, added, shown = fields(
        provider["envoyExtAuthzHttp"], "service", "port", "pathPrefix", "timeout", "failOpen", "statusOnError",
        "includeRequestHeadersInCheck", "includeAdditionalHeadersInCheck", "headersToDownstreamOnAllow")
    service = http_service(host, prefix, timeout)
    service["authorization_response"] = {"allowed_client_headers_on_success": matchers(shown, with_wildcard)}
    if added:
        service["authorization_request"] = {"headers_to_add": [{"key": key, "value": added[key]} for key in added]}
    check = {"http_service": service, "allowed_headers": matchers(included, with_wildcard),
             "failure_mode_allow": fail_open, "status_on_error": {"code": int(status)}}
    thresholds = dict.fromkeys(("max_connections", "max_pending_requests", "max_requests", "max_retries"), 2 ** 32 - 1)
    return check, {"lb_policy": "LEAST_REQUEST", "circuit_breakers": {"thresholds": [thresholds]}}, {}


def retry_policy(retry):
    count, on, each = fields(retry, "numRetries", "retryOn", "perRetry")
    base, longest = fields(fields(each, "backOff")[0], "baseInterval", "maxInterval")
    return {"num_retries": count, "retry_on": ",".join(fields(on, "triggers")[0]),
            "retry_back_off": {"base_interval": seconds(base), "max_interval": seconds(longest)}}


def early_headers(policy):
    mutations = [{"append": {"header": {"key": header["name"], "value": header["value"]},
                             "append_action": "OVERWRITE_IF_EXISTS_OR_ADD"}}
                 for header in policy["headers"]["earlyRequestHeaders"]["set"]]
    config = {"@type": TYPE + "http.early_header_mutation.header_mutation.v3.HeaderMutation", "mutations": mutations}
    return [{"name": "envoy.http.early_header_mutation.header_mutation", "typed_config": config}]


def envoy_gateway(site):
    specs = {one["kind"]: one["spec"] for one in yaml.safe_load_all(site.copy("envoy-gateway.yaml").read_text())}
    included, timeout, fail_open, status, http = fields(
        specs["SecurityPolicy"]["extAuth"], "headersToExtAuth", "timeout", "failOpen", "statusOnError", "http")
    (backend,), prefix, settings = fields(http, "backendRefs", "path", "backendSettings")
    assert [to["name"] for to in specs["ReferenceGrant"]["to"]] == [backend["name"]]
    balancer, retry, breaker = fields(settings, "loadBalancer", "retry", "circuitBreaker")
    check = {"http_service": http_service(backend["name"], prefix, timeout) | {"retry_policy": retry_policy(retry)},
             "allowed_headers": matchers(included, exact), "failure_mode_allow": fail_open,
             "status_on_error": {"code": status}}
    thresholds = dict(zip(("max_connections", "max_pending_requests", "max_requests", "max_retries"), fields(
        breaker, "maxConnections", "maxPendingRequests", "maxParallelRequests", "maxParallelRetries")))
    cluster = {"lb_policy": {"RoundRobin": "ROUND_ROBIN"}[balancer["type"]],
               "circuit_breakers": {"thresholds": [thresholds]}}
    listener = {"merge_slashes": True, "path_with_escaped_slashes_action": "UNESCAPE_AND_REDIRECT",
                "common_http_protocol_options": {"headers_with_underscores_action": "REJECT_REQUEST"}}
    if "ClientTrafficPolicy" in specs:
        listener["early_header_mutation_extensions"] = early_headers(specs["ClientTrafficPolicy"])
    return check, cluster, listener


def address_of(address):
    host, port = address.split(":")
    return {"socket_address": {"address": host, "port_value": int(port)}}


def cluster_of(name, addresses):
    endpoints = [{"endpoint": {"address": address_of(address)}} for address in addresses]
    return {"name": name, "connect_timeout": "10s",
            "load_assignment": {"cluster_name": name, "endpoints": [{"lb_endpoints": endpoints}]}}


def start(site, translate):
    """site: of test_gateways.py. Its nodes stand for the endpoints of Headroom's Service."""
    check, cluster, listener = translate(site)
    route = {"match": {"prefix": "/"}, "route": {"cluster": "app"}}
    manager = {
        "@type": TYPE + "filters.network.http_connection_manager.v3.HttpConnectionManager", "stat_prefix": "gateway",
        "use_remote_address": True, "normalize_path": True, **listener,
        "route_config": {"virtual_hosts": [{"name": "app", "domains": ["*"], "routes": [route]}]},
        "http_filters": [
            {"name": "ext_authz", "typed_config": {"@type": TYPE + "filters.http.ext_authz.v3.ExtAuthz", **check}},
            {"name": "router", "typed_config": {"@type": TYPE + "filters.http.router.v3.Router"}}]}
    nodes = sorted({site.names[f"10.0.0.{number}:7403"] for number in (1, 2, 3)})
    (site.folder / "envoy.json").write_text(json.dumps({"static_resources": {
        "listeners": [{"address": address_of(site.address),
                       "filter_chains": [{"filters": [{"name": "http", "typed_config": manager}]}]}],
        "clusters": [cluster_of("app", [site.names["10.0.0.9:8080"]]), cluster_of(CLUSTER, nodes) | cluster]}}))
    program = programs.pypi("envoy", gateway.HERE / "envoy.txt") / "envoy"
    return site.run(program, "--concurrency", "1", "--disable-hot-restart", "--log-level", "warn", "-c", "envoy.json")
