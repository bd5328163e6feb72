#include "cli/gateway/gateway.h"

/* From templates/CMakeLists.txt. */
extern const unsigned char hr_caddyfile_in[], hr_envoy_yaml_in[], hr_haproxy_cfg_in[], hr_haproxy_lua[],
    hr_nginx_conf_in[], hr_nginx_main_conf_in[], hr_traefik_dynamic_yaml_in[], hr_traefik_yaml_in[];
extern const size_t hr_caddyfile_in_bytes, hr_envoy_yaml_in_bytes, hr_haproxy_cfg_in_bytes, hr_haproxy_lua_bytes,
    hr_nginx_conf_in_bytes, hr_nginx_main_conf_in_bytes, hr_traefik_dynamic_yaml_in_bytes, hr_traefik_yaml_in_bytes;

#define TEMPLATE(name) .text = hr_##name, .bytes = &hr_##name##_bytes

const struct hr_gateway_kind hr_gateway_kinds[] = {
    {"nginx", "nginx -p . -e stderr -c nginx.conf",
     .files = {{"headroom.conf", TEMPLATE(nginx_conf_in), .recipe = "nginx.conf"},
               {"nginx.conf", TEMPLATE(nginx_main_conf_in)}},
     .uses_inner = true},
    {"envoy", "envoy --disable-hot-restart -c envoy.yaml", .files = {{"envoy.yaml", TEMPLATE(envoy_yaml_in)}}},
    {"traefik", "traefik --configFile=traefik.yaml",
     .files = {{"traefik.yaml", TEMPLATE(traefik_yaml_in), .recipe = "traefik.yaml"},
               {"traefik-dynamic.yaml", TEMPLATE(traefik_dynamic_yaml_in), .recipe = "traefik-dynamic.yaml"}},
     .uses_inner = true, .hides_headers = true},
    {"caddy", "caddy run --config Caddyfile", .files = {{"Caddyfile", TEMPLATE(caddyfile_in), .recipe = "Caddyfile"}},
     .uses_inner = true},
    {"haproxy", "haproxy -f haproxy.cfg",
     .files = {{"haproxy.cfg", TEMPLATE(haproxy_cfg_in), .recipe = "haproxy.cfg"},
               {"haproxy.lua", TEMPLATE(haproxy_lua)}},
     .uses_inner = true},
    {0},
};
