# envoy-edge.yaml, which also tells Headroom how each request ended: envoy -c envoy-metered.yaml
# It charges the response's X-Used-Tokens to the limits with `key: [token_key]`, and reports its status.
# Each node needs listen.grpc, and `envoy: {native_domains: [metered]}` to decide by its limits file.
# When Headroom is down, requests pass unlimited. To refuse them with 500, set failure_mode_deny to true.
static_resources:
  listeners:
    - address: {socket_address: {address: 0.0.0.0, port_value: 8000}}
      filter_chains:
        - filters:
            - name: envoy.filters.network.http_connection_manager
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
                stat_prefix: metered
                use_remote_address: true # the client is the peer, whatever X-Forwarded-For says
                common_http_protocol_options: {headers_with_underscores_action: DROP_HEADER} # CGI reads X_Api_Key as X-Api-Key
                local_reply_config: # the statuses of api.refusals
                  mappers:
                    - status_code: 402
                      filter:
                        metadata_filter:
                          match_if_key_not_found: false
                          matcher: {filter: envoy.filters.http.ratelimit, path: [{key: headroom_status}], value: {string_match: {exact: "402"}}}
                    - status_code: 403
                      filter:
                        metadata_filter:
                          match_if_key_not_found: false
                          matcher: {filter: envoy.filters.http.ratelimit, path: [{key: headroom_status}], value: {string_match: {exact: "403"}}}
                route_config:
                  virtual_hosts:
                    - name: app
                      domains: ["*"]
                      routes:
                        - {match: {prefix: /}, route: {cluster: app}}
                http_filters:
                  - name: envoy.filters.http.lua # Envoy would count only the first X-Api-Key, even an empty one
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
                      default_source_code:
                        inline_string: |
                          function envoy_on_request(request)
                            local headers, key = request:headers(), nil
                            for i = 0, headers:getNumValues("x-api-key") - 1 do
                              local value = headers:getAtIndex("x-api-key", i) or ""
                              if value ~= "" then
                                if key and key ~= value then
                                  return request:respond({[":status"] = "400"}, "X-Api-Key has two different values\n")
                                end
                                key = value
                              end
                            end
                            headers:remove("x-api-key")
                            if key then headers:add("x-api-key", key) end
                            -- The router may rewrite or remove headers, so the calls after the response read these copies.
                            local copies = {host = ":authority", path = ":path", method = ":method", key = "x-api-key"}
                            for name, header in pairs(copies) do
                              local value = headers:get(header)
                              if value then request:streamInfo():dynamicMetadata():set("checked", name, value) end
                            end
                          end
                  - name: envoy.filters.http.ratelimit
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
                      domain: metered
                      timeout: 4s # for all three tries
                      failure_mode_deny: false
                      enable_retry_after_header: true
                      enable_x_ratelimit_headers: DRAFT_VERSION_03
                      rate_limits: # the attributes ip, host, path, method, api_key and token_key
                        - actions:
                            - remote_address: {}
                            - request_headers: {descriptor_key: ":authority", header_name: ":authority"}
                            - request_headers: {descriptor_key: ":path", header_name: ":path"}
                            - request_headers: {descriptor_key: ":method", header_name: ":method"}
                            - request_headers: {descriptor_key: api_key, header_name: x-api-key, skip_if_absent: true}
                        - hits_addend: {number: 0} # only looks at the limits of token_key
                          actions:
                            - request_headers: {descriptor_key: token_key, header_name: x-api-key}
                        - apply_on_stream_done: true
                          hits_addend: {format: "%RESP(x-used-tokens)%"}
                          actions:
                            - generic_key: {descriptor_key: headroom, descriptor_value: charge}
                            - metadata: {descriptor_key: token_key, metadata_key: {key: checked, path: [{key: key}]}}
                        - apply_on_stream_done: true # for on_status and breakers; it also gives the charge its attributes
                          hits_addend: {format: "%RESPONSE_CODE%"}
                          actions:
                            - metadata: {descriptor_key: headroom, metadata_key: {key: headroom, path: [{key: if_admitted}]}}
                            - remote_address: {}
                            - metadata: {descriptor_key: ":authority", metadata_key: {key: checked, path: [{key: host}]}}
                            - metadata: {descriptor_key: ":path", metadata_key: {key: checked, path: [{key: path}]}}
                            - metadata: {descriptor_key: ":method", metadata_key: {key: checked, path: [{key: method}]}}
                            - metadata: {descriptor_key: api_key, metadata_key: {key: checked, path: [{key: key}]}, skip_if_absent: true}
                        - apply_on_stream_done: true # for refund_on: it repeats the attributes and the hits that the check has paid
                          actions:
                            - metadata:
                                descriptor_key: headroom_refundable
                                metadata_key: {key: envoy.filters.http.ratelimit, path: [{key: headroom_refundable}]}
                            - extension: # the key is missing if the client has hung up (flags DC and DR), which drops the descriptor
                                name: envoy.rate_limit_descriptors.expr
                                typed_config:
                                  "@type": type.googleapis.com/envoy.extensions.rate_limit_descriptors.expr.v3.Descriptor
                                  descriptor_key: delivered
                                  text: "{0: 'true'}[response.flags / 16384 % 2 + response.flags / 268435456 % 2]"
                            - remote_address: {}
                            - metadata: {descriptor_key: ":authority", metadata_key: {key: checked, path: [{key: host}]}}
                            - metadata: {descriptor_key: ":path", metadata_key: {key: checked, path: [{key: path}]}}
                            - metadata: {descriptor_key: ":method", metadata_key: {key: checked, path: [{key: method}]}}
                            - metadata: {descriptor_key: api_key, metadata_key: {key: checked, path: [{key: key}]}, skip_if_absent: true}
                        - apply_on_stream_done: true # frees the request's slots, if it took any
                          actions:
                            - metadata:
                                descriptor_key: headroom_leases
                                metadata_key: {key: envoy.filters.http.ratelimit, path: [{key: headroom_leases}]}
                      rate_limit_service:
                        transport_api_version: V3
                        grpc_service:
                          envoy_grpc: {cluster_name: headroom}
                          initial_metadata:
                            - {key: headroom-id, value: "%UNIQUE_ID%"} # so that a retry is not charged again
                            # - {key: authorization, value: Bearer TOKEN}
                          retry_policy:
                            retry_on: connect-failure,refused-stream,reset,unavailable,deadline-exceeded,resource-exhausted,internal
                            num_retries: 2
                            retry_back_off: {base_interval: 0.002s, max_interval: 1.25s} # Envoy also times a try by max_interval
                            host_selection_retry_max_attempts: 3
                            retry_host_predicate:
                              - name: envoy.retry_host_predicates.previous_hosts
                                typed_config:
                                  "@type": type.googleapis.com/envoy.extensions.retry.host.previous_hosts.v3.PreviousHostsPredicate
                  - name: envoy.filters.http.set_metadata # a denied request never gets here, and so is not reported
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.set_metadata.v3.Config
                      metadata: [{metadata_namespace: headroom, value: {if_admitted: report}}]
                  - name: envoy.filters.http.router
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router

  clusters:
    - name: app
      load_assignment:
        cluster_name: app
        endpoints:
          - lb_endpoints:
              - endpoint: {address: {socket_address: {address: 10.0.0.9, port_value: 8080}}}

    - name: headroom
      typed_extension_protocol_options:
        envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
          "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
          explicit_http_config: {http2_protocol_options: {}}
          # Envoy resets its call when a client leaves, and a node closes a connection after 2,000 resets.
          common_http_protocol_options: {max_requests_per_connection: 1000}
          http_filters: # tracers copy a client's data into these headers, and one over 64 KiB ends the connection
            - name: envoy.filters.http.header_mutation
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutation
                mutations:
                  request_mutations:
                    - remove_on_match: {key_matcher: {safe_regex: {regex: "sw8.*|tracestate|baggage|x-datadog-.*"}}}
            - name: envoy.filters.http.upstream_codec
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.http.upstream_codec.v3.UpstreamCodec
      circuit_breakers: # beyond a threshold Envoy does not ask, and the request passes
        thresholds: [{max_requests: 65536, max_pending_requests: 65536, max_retries: 65536}]
      health_checks:
        - {grpc_health_check: {}, interval: 1s, no_traffic_interval: 1s, timeout: 1s, unhealthy_threshold: 2, healthy_threshold: 1}
      load_assignment:
        cluster_name: headroom
        endpoints:
          - lb_endpoints:
              - endpoint: {address: {socket_address: {address: 10.0.0.1, port_value: 7404}}}
              - endpoint: {address: {socket_address: {address: 10.0.0.2, port_value: 7404}}}
              - endpoint: {address: {socket_address: {address: 10.0.0.3, port_value: 7404}}}
