#include <stdio.h>

#include "cli/client/client.h"
#include "node/text/cmd.h"

struct hr_span hr_credentials_token(const struct hr_client_credentials *credentials)
{
    const struct hr_profile *profile = credentials->profile;
    const char *token = hr_profile_choose(profile, credentials->token, "HEADROOM_TOKEN", profile->token);
    if (token == NULL) {
        return HR_SPAN("");
    }
    return (struct hr_span){token, strcspn(token, "\r\n")}; /* from a file, it may have kept its line's end */
}

static int find_tls(const struct hr_client_credentials *credentials, struct headroom_options *options)
{
    const struct hr_profile *profile = credentials->profile;
    const char *flag = hr_profile_choose(profile, NULL, "HEADROOM_TLS", NULL);
    bool is_on = credentials->tls || (flag != NULL && strcmp(flag, "0") != 0 && strcmp(flag, "false") != 0);
    options->tls_ca = hr_profile_choose(profile, credentials->ca, "HEADROOM_TLS_CA", profile->ca);
    options->tls_certificate = hr_profile_choose(profile, credentials->certificate, "HEADROOM_TLS_CERT", NULL);
    options->tls_key = hr_profile_choose(profile, credentials->key, "HEADROOM_TLS_KEY", NULL);
    if (options->tls_key != NULL && options->tls_certificate == NULL) {
        struct hr_problem problem;
        (void)hr_problem_set(&problem, "--tls-cert", "a key needs its certificate");
        return hr_cmd_fail(&problem);
    }
    if (is_on || options->tls_ca != NULL || options->tls_certificate != NULL) {
        options->flags |= HEADROOM_TLS;
    }
    return HR_EXIT_DONE;
}

int hr_credentials_options(const struct hr_client_credentials *credentials, char token[HR_CREDENTIALS_TOKEN_BYTES],
                           struct headroom_options *options)
{
    struct hr_span given = hr_credentials_token(credentials);
    if (given.bytes == 0 && credentials->profile->token_problem.what[0] != '\0') {
        return hr_cmd_fail(&credentials->profile->token_problem);
    }
    (void)snprintf(token, HR_CREDENTIALS_TOKEN_BYTES, "%.*s", (int)given.bytes, given.at);
    options->token = token;
    return find_tls(credentials, options);
}

int hr_credentials_tls(const struct hr_client_credentials *credentials, struct hr_tls_context **ret_context)
{
    struct hr_problem problem;
    struct headroom_options found = {0};
    int status = find_tls(credentials, &found);
    *ret_context = NULL;
    if (status != HR_EXIT_DONE || (found.flags & HEADROOM_TLS) == 0) {
        return status;
    }
    const struct hr_tls_options options = {.ca = found.tls_ca,
                                           .certificate = found.tls_certificate,
                                           .key = found.tls_key != NULL ? found.tls_key : found.tls_certificate};
    *ret_context = hr_tls_context_new(&options, &problem);
    return *ret_context != NULL ? HR_EXIT_DONE : hr_cmd_fail(&problem);
}
