#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "node/daemon/listeners/listeners.h"
#include "node/door/envoy/grpc/grpc_nghttp2.h"
#include "node/door/http/codec.h"
#include "node/door/resp/codec.h"

void hr_doors_init(struct hr_doors *doors, const struct hr_node_config *config)
{
    *doors = (struct hr_doors){.config = config,
                               .codecs = {[HR_DOOR_OPERATOR] = &hr_http_codec,
                                          [HR_DOOR_API] = &hr_http_codec,
                                          [HR_DOOR_GRPC] = &hr_grpc_codec,
                                          [HR_DOOR_REDIS] = &hr_resp_codec}};
}

void hr_doors_free(struct hr_doors *doors)
{
    for (enum hr_door door = 0; door < HR_DOOR_COUNT; door++) {
        if (doors->shared[door] != NULL) {
            doors->codecs[door]->unload(doors->shared[door]);
        }
        hr_tls_context_free(doors->tls[door]);
    }
    hr_tls_context_free(doors->node_server);
    hr_tls_context_free(doors->node_client);
    hr_tokens_free(doors->tokens);
    hr_doors_init(doors, doors->config);
}

static bool has_tls(const struct hr_node_config *config)
{
    bool has_any = config->tls.certificate[0] != '\0';
    for (enum hr_door door = 0; door < HR_DOOR_COUNT; door++) {
        has_any |= config->door_tls[door].certificate[0] != '\0';
    }
    return has_any;
}

const char *hr_doors_section(const struct hr_doors *doors, enum hr_door_part part)
{
    switch (part) {
    case HR_DOOR_PART_TOKENS:
        return doors->config->tokens_file[0] != '\0' ? "auth" : NULL;
    case HR_DOOR_PART_TLS:
        return has_tls(doors->config) ? "tls" : NULL;
    case HR_DOOR_PART_CODECS:
        return doors->config->envoy.folder[0] != '\0' ? "envoy" : NULL;
    }
    return NULL;
}

static bool load_context(const struct hr_tls_config *files, struct hr_tls_options options,
                         struct hr_tls_context **ret_context, struct hr_problem *problem)
{
    if (files->certificate[0] == '\0') {
        return true;
    }
    options.certificate = files->certificate;
    options.key = files->key;
    options.ca = files->ca;
    hr_assert(*ret_context == NULL);
    *ret_context = hr_tls_context_new(&options, problem);
    return *ret_context != NULL;
}

static bool load_tls(struct hr_doors *doors, bool checks_dates, struct hr_problem *problem)
{
    static const char *const protocols[HR_DOOR_COUNT] = {
        [HR_DOOR_OPERATOR] = "http/1.1", [HR_DOOR_API] = "http/1.1", [HR_DOOR_GRPC] = "h2"};
    for (enum hr_door door = 0; door < HR_DOOR_COUNT; door++) {
        const struct hr_tls_options options = {
            .is_server = true, .alpn = protocols[door], .checks_dates = checks_dates};
        if (!load_context(&doors->config->door_tls[door], options, &doors->tls[door], problem)) {
            return false;
        }
    }
    const struct hr_tls_options server = {.is_server = true, .checks_dates = checks_dates};
    const struct hr_tls_options client = {.is_server = false};
    return load_context(&doors->config->tls, server, &doors->node_server, problem) &&
           load_context(&doors->config->tls, client, &doors->node_client, problem);
}

static bool load_codecs(struct hr_doors *doors, struct hr_problem *problem)
{
    for (enum hr_door door = 0; door < HR_DOOR_COUNT; door++) {
        const struct hr_codec *codec = doors->codecs[door];
        if (codec == NULL || codec->load == NULL) {
            continue;
        }
        hr_assert(doors->shared[door] == NULL);
        doors->shared[door] = codec->load(doors->config, problem);
        if (doors->shared[door] == NULL) {
            return false;
        }
    }
    return true;
}

static bool load_tokens(struct hr_doors *doors, struct hr_problem *problem)
{
    if (doors->config->tokens_file[0] == '\0') {
        return true;
    }
    hr_assert(doors->tokens == NULL);
    doors->tokens = hr_tokens_load(doors->config->tokens_file, problem);
    return doors->tokens != NULL;
}

bool hr_doors_load_part(struct hr_doors *doors, enum hr_door_part part, struct hr_problem *ret_problem)
{
    if (part == HR_DOOR_PART_TLS) {
        return load_tls(doors, true, ret_problem);
    }
    return part == HR_DOOR_PART_TOKENS ? load_tokens(doors, ret_problem) : load_codecs(doors, ret_problem);
}

/* A starting node has no better certificate to keep, its other ports may work, and its clock may not be set yet. */
bool hr_doors_load(struct hr_doors *doors, struct hr_problem *ret_problem)
{
    return load_tokens(doors, ret_problem) && load_tls(doors, false, ret_problem) && load_codecs(doors, ret_problem);
}

static void copy_part(struct hr_doors *to, const struct hr_doors *from, enum hr_door_part part)
{
    if (part == HR_DOOR_PART_TOKENS) {
        to->tokens = from->tokens;
    } else if (part == HR_DOOR_PART_TLS) {
        memcpy(to->tls, from->tls, sizeof(to->tls));
        to->node_server = from->node_server;
        to->node_client = from->node_client;
    } else {
        memcpy(to->shared, from->shared, sizeof(to->shared));
    }
}

void hr_doors_swap_part(struct hr_doors *one, struct hr_doors *other, enum hr_door_part part)
{
    const struct hr_doors was = *one;
    copy_part(one, other, part);
    copy_part(other, &was, part);
}

uint64_t hr_doors_fingerprint(const struct hr_doors *doors)
{
    uint64_t sum = 0;
    for (enum hr_door door = 0; door < HR_DOOR_COUNT; door++) {
        const struct hr_codec *codec = doors->codecs[door];
        sum += codec != NULL && codec->fingerprint != NULL ? codec->fingerprint(doors->config) : 0;
    }
    return sum;
}

static bool is_unreadable(const char *path)
{
    return path[0] != '\0' && access(path, R_OK) != 0;
}

static bool are_unreadable(const struct hr_tls_config *files)
{
    return is_unreadable(files->ca) || is_unreadable(files->certificate) || is_unreadable(files->key);
}

bool hr_doors_check(const struct hr_node_config *config, const char **ret_note, struct hr_problem *ret_problem)
{
    bool skips[HR_DOOR_PARTS] = {is_unreadable(config->tokens_file), false, false}, is_good = true;
    struct hr_doors doors;
    for (enum hr_door door = 0; door < HR_DOOR_COUNT; door++) {
        skips[HR_DOOR_PART_TLS] |= are_unreadable(&config->door_tls[door]);
    }
    bool has_note = skips[HR_DOOR_PART_TOKENS] || skips[HR_DOOR_PART_TLS];
    *ret_note = has_note ? "the files of auth and tls cannot all be read here and were not all checked" : NULL;
    skips[HR_DOOR_PART_TLS] |= are_unreadable(&config->tls);
    hr_doors_init(&doors, config);
    for (enum hr_door_part part = 0; part < HR_DOOR_PARTS && is_good; part++) {
        is_good = skips[part] || hr_doors_load_part(&doors, part, ret_problem);
    }
    hr_doors_free(&doors);
    return is_good;
}
