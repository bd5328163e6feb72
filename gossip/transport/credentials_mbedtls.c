#include "gossip/transport/credentials_mbedtls.h"

#include <errno.h>
#include <mbedtls/oid.h>
#include <mbedtls/pk.h>
#include <mbedtls/version.h>
#include <mbedtls/x509_crt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gossip/transport/random_mbedtls.h"

#if MBEDTLS_VERSION_MAJOR >= 3
#include <psa/crypto.h>
#endif

struct parsed {
    mbedtls_x509_crt ca, certificate;
    mbedtls_pk_context key;
};

static bool refuse(struct hr_gossip_problem *problem, const char *path, const char *why)
{
    (void)snprintf(problem->what, sizeof(problem->what), "cannot use %.140s: %s", path, why);
    return false;
}

/* Returns the file's text, which the caller frees, or NULL and the reason. */
static char *read_pem(const char *path, const char **ret_why)
{
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        *ret_why = strerror(errno);
        return NULL;
    }
    *ret_why = "no PEM file";
    char *text = calloc(1, HR_GOSSIP_PEM_BYTES_MAX + 1);
    size_t bytes = text == NULL ? 0 : fread(text, 1, HR_GOSSIP_PEM_BYTES_MAX + 1, file);
    (void)fclose(file); /* it was only read */
    if (bytes == 0 || bytes > HR_GOSSIP_PEM_BYTES_MAX) {
        free(text);
        return NULL;
    }
    return text;
}

static bool read_file(const char *path, char **ret_text, struct hr_gossip_problem *problem)
{
    const char *why = "none is named";
    *ret_text = path == NULL ? NULL : read_pem(path, &why);
    if (*ret_text == NULL) {
        (void)snprintf(problem->what, sizeof(problem->what), "cannot read %.160s: %s",
                       path == NULL ? "a file of cluster.tls" : path, why);
    }
    return *ret_text != NULL;
}

/* Mbed TLS only counts the errors of a chain, so this parses each certificate alone. */
static bool has_unsupported_extension(const char *text)
{
    static const char begin[] = "-----BEGIN CERTIFICATE-----";
    bool has_one = false;
    for (const char *at = strstr(text, begin), *next; at != NULL && !has_one; at = next) {
        next = strstr(at + 1, begin);
        char *one = strndup(at, next != NULL ? (size_t)(next - at) : strlen(at));
        mbedtls_x509_crt certificate;
        mbedtls_x509_crt_init(&certificate);
        has_one = one != NULL && mbedtls_x509_crt_parse(&certificate, (const unsigned char *)one, strlen(one) + 1) ==
                                     MBEDTLS_ERR_X509_INVALID_EXTENSIONS + MBEDTLS_ERR_ASN1_UNEXPECTED_TAG;
        mbedtls_x509_crt_free(&certificate);
        free(one);
    }
    return has_one;
}

static bool parse_chain(mbedtls_x509_crt *chain, const char *text, const char *path, struct hr_gossip_problem *problem)
{
    return mbedtls_x509_crt_parse(chain, (const unsigned char *)text, strlen(text) + 1) == 0 ||
           refuse(problem, path,
                  has_unsupported_extension(text)
                      ? "a certificate has a critical extension that is not supported, such as name constraints"
                      : "expected PEM certificates with RSA or ECDSA keys (Ed25519 is not supported)");
}

static bool allows(const mbedtls_x509_crt *certificate, struct hr_span usage)
{
    return mbedtls_x509_crt_check_extended_key_usage(certificate, usage.at, usage.bytes) == 0;
}

static bool check(const struct hr_gossip_config *config, const struct hr_credentials *texts, struct parsed *parsed,
                  struct hr_gossip_problem *problem)
{
    const unsigned char *key = (const unsigned char *)texts->key;
    if (!parse_chain(&parsed->ca, texts->ca, config->ca, problem)) {
        return false;
    }
    if (mbedtls_pk_parse_key(HR_WITH_RANDOM(&parsed->key, key, strlen(texts->key) + 1, NULL, 0)) != 0) {
        return refuse(problem, config->key, "expected an unencrypted RSA or ECDSA key (Ed25519 is not supported)");
    }
    if (!parse_chain(&parsed->certificate, texts->certificate, config->certificate, problem)) {
        return false;
    }
    if (mbedtls_pk_check_pair(HR_WITH_RANDOM(&parsed->certificate.pk, &parsed->key)) != 0) {
        return refuse(problem, config->key, "the key does not match the certificate");
    }
    if (!allows(&parsed->certificate, HR_SPAN(MBEDTLS_OID_SERVER_AUTH)) ||
        !allows(&parsed->certificate, HR_SPAN(MBEDTLS_OID_CLIENT_AUTH))) {
        return refuse(problem, config->certificate, "its extended key usage must allow both serverAuth and clientAuth");
    }
    return true;
}

static void verify(struct parsed *parsed, struct hr_credentials *credentials)
{
    const uint32_t dates = MBEDTLS_X509_BADCERT_EXPIRED | MBEDTLS_X509_BADCERT_FUTURE;
    uint32_t flags = 0;
    if (mbedtls_x509_crt_verify(&parsed->certificate, &parsed->ca, NULL, NULL, &flags, NULL, NULL) != 0) {
        credentials->warning = (flags & dates) != 0
                                   ? "cluster.tls.certificate or its CA has expired or is not valid yet"
                                   : HR_UNSIGNED_TEXT;
    }
    credentials->is_signed = (flags & ~dates) == 0;
}

bool hr_credentials_load(const struct hr_gossip_config *config, struct hr_credentials *ret_credentials,
                         struct hr_gossip_problem *ret_problem)
{
    struct hr_credentials texts = {0};
    struct parsed parsed;
#if MBEDTLS_VERSION_MAJOR >= 3
    (void)psa_crypto_init(); /* if it fails, so does parsing */
#endif
    mbedtls_x509_crt_init(&parsed.ca);
    mbedtls_x509_crt_init(&parsed.certificate);
    mbedtls_pk_init(&parsed.key);
    bool is_usable = read_file(config->ca, &texts.ca, ret_problem) &&
                     read_file(config->certificate, &texts.certificate, ret_problem) &&
                     read_file(config->key, &texts.key, ret_problem) && check(config, &texts, &parsed, ret_problem);
    if (is_usable) {
        verify(&parsed, &texts);
        *ret_credentials = texts;
    } else {
        hr_credentials_free(&texts);
    }
    mbedtls_x509_crt_free(&parsed.ca);
    mbedtls_x509_crt_free(&parsed.certificate);
    mbedtls_pk_free(&parsed.key);
    return is_usable;
}

void hr_credentials_free(struct hr_credentials *credentials)
{
    free(credentials->ca);
    free(credentials->certificate);
    free(credentials->key);
}
