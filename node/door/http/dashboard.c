#include "node/door/http/dashboard.h"

#include "node/door/web/files.h"
#include "rpc/msgpack/pairs.h"

/* Trusted types make the browser refuse markup from strings, so a value can only ever become text. */
#define HEADERS                                                                                               \
    "Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "      \
    "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; trusted-types 'none'; " \
    "require-trusted-types-for 'script'\r\n"                                                                  \
    "X-Content-Type-Options: nosniff\r\n"                                                                     \
    "Referrer-Policy: no-referrer\r\n"

static bool is_named(struct hr_span path, struct hr_span name)
{
    const size_t root_bytes = sizeof(HR_HTTP_DASHBOARD_ROOT) - 1;
    return path.bytes > root_bytes && HR_SPAN_IS(path, HR_HTTP_DASHBOARD_ROOT) &&
           hr_span_equal((struct hr_span){path.at + root_bytes, path.bytes - root_bytes}, name);
}

static bool is_path_of(struct hr_span path, const struct hr_web_file *file)
{
    return strcmp(file->name, "index.html") == 0 ? hr_span_equal(path, HR_SPAN("/"))
                                                 : is_named(path, hr_span_of(file->name));
}

bool hr_http_dashboard_file(struct hr_span path, struct hr_http_response *ret_response)
{
    for (const struct hr_web_file *file = hr_web_files; file->name != NULL; file++) {
        if (is_path_of(path, file)) {
            *ret_response = (struct hr_http_response){
                200, file->content_type, HR_SPAN(HEADERS), {(const char *)file->at, *file->bytes}};
            return true;
        }
    }
    return false;
}

enum hr_method hr_http_dashboard_method(struct hr_span path)
{
    static const enum hr_method offered[] = {
        HR_METHOD_EXPLAIN,          HR_METHOD_USAGE, HR_METHOD_AUDIT_SEARCH, HR_METHOD_OVERRIDES_SET,
        HR_METHOD_OVERRIDES_DELETE, HR_METHOD_RESET, HR_METHOD_LISTS_ADD,    HR_METHOD_LISTS_REMOVE,
        HR_METHOD_INCIDENTS};
    for (size_t i = 0; i < sizeof(offered) / sizeof(offered[0]); i++) {
        if (is_named(path, hr_method_name(offered[i]))) {
            return offered[i];
        }
    }
    return is_named(path, HR_SPAN("peek")) ? HR_METHOD_CHECK : HR_METHOD_UNKNOWN;
}

enum hr_role hr_http_dashboard_role(enum hr_method method)
{
    return method == HR_METHOD_CHECK || hr_method_info(method)->role == HR_ROLE_READ ? HR_ROLE_READ : HR_ROLE_ADMIN;
}

bool hr_http_dashboard_restrict(enum hr_method method, struct hr_packer *params, struct hr_fault *ret_fault)
{
    struct hr_pairs pairs;
    struct hr_pair pair;
    uint32_t count = 0;
    if (method != HR_METHOD_CHECK && method != HR_METHOD_EXPLAIN) {
        return true;
    }
    enum hr_err err = hr_pairs_begin(&pairs, hr_packer_bytes(params));
    while (err == HR_OK && (err = hr_pairs_next(&pairs, &pair)) == HR_OK &&
           (hr_span_equal(pair.key, HR_SPAN("attributes")) || hr_span_equal(pair.key, HR_SPAN("cost")))) {
        count++;
    }
    if (err != HR_E_NOT_FOUND) {
        hr_fault_set(ret_fault, HR_CODE_INVALID_ARGUMENT, "the dashboard takes only \"attributes\" and \"cost\"");
        return false;
    }
    hr_pack_map(&(struct hr_packer){params->at, 1, 0}, count + 1); /* so small a map has a head of one byte */
    hr_pack_text(params, method == HR_METHOD_CHECK ? HR_SPAN("peek") : HR_SPAN("detail"));
    hr_pack_bool(params, method == HR_METHOD_CHECK);
    return true;
}
