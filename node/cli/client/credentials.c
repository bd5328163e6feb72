#include "node/cli/client/credentials.h"

#include <stdlib.h>

#include "node/cli/cmd.h"

/* NULL: neither is set. */
static const char *given_or(const char *given, const char *variable)
{
    const char *value = given != NULL ? given : getenv(variable);
    return value != NULL && value[0] != '\0' ? value : NULL;
}

struct hr_span hr_credentials_token(const struct hr_credentials *credentials)
{
    const char *token = given_or(credentials->token, "HEADROOM_TOKEN");
    if (token == NULL) {
        return HR_SPAN("");
    }
    return (struct hr_span){token, strcspn(token, "\r\n")}; /* from a file, it may have kept its line's end */
}

int hr_credentials_tls(const struct hr_credentials *credentials, struct hr_tls_context **ret_context)
{
    struct hr_problem problem;
    struct hr_tls_options options = {
        .ca = given_or(credentials->ca, "HEADROOM_TLS_CA"),
        .certificate = given_or(credentials->certificate, "HEADROOM_TLS_CERT"),
        .key = given_or(credentials->key, "HEADROOM_TLS_KEY"),
    };
    const char *flag = given_or(NULL, "HEADROOM_TLS");
    bool is_on = credentials->tls || (flag != NULL && strcmp(flag, "0") != 0 && strcmp(flag, "false") != 0);
    *ret_context = NULL;
    if (options.key != NULL && options.certificate == NULL) {
        hr_problem_what(&problem, "a key needs its certificate");
        hr_problem_where(&problem, "--tls-cert");
        return hr_cmd_fail(&problem);
    }
    if (!is_on && options.ca == NULL && options.certificate == NULL) {
        return HR_EXIT_DONE;
    }
    options.key = options.key != NULL ? options.key : options.certificate;
    *ret_context = hr_tls_context_new(&options, &problem);
    return *ret_context != NULL ? HR_EXIT_DONE : hr_cmd_fail(&problem);
}
