#include "gossip/transport/tls_server_mbedtls.h"

#include <mbedtls/ssl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/minmax.h"
#include "gossip/transport/random_mbedtls.h"

#define BUFFER_BYTES 4096U
#define CURVES_MAX 16U /* Mbed TLS 2 knows 13 */

struct hr_tls_server {
    atomic_uint references; /* its owner's, and one for each session */
    mbedtls_ssl_config config;
    mbedtls_x509_crt ca, certificate;
    mbedtls_pk_context key;
#if MBEDTLS_VERSION_MAJOR < 3
    mbedtls_ecp_group_id curves[CURVES_MAX + 1]; /* the config borrows them */
#endif
};

struct buffer {
    size_t begin, end;
    char at[BUFFER_BYTES];
};

struct hr_tls_session {
    struct hr_tls_server *server;
    mbedtls_ssl_context ssl;
    struct buffer input, output;
};

#if MBEDTLS_VERSION_MAJOR < 3
/* Version 2 exchanges keys on the largest curve, P-521, which nearly doubles the cost of a handshake. P-256 goes first
 * unless the node's own key is stronger. The other curves stay, because the list also limits peers' certificates. */
static void prefer_p256(struct hr_tls_server *server)
{
    size_t equal_bits = mbedtls_pk_can_do(&server->key, MBEDTLS_PK_RSA) ? 3072 : 256;
    if (mbedtls_pk_get_bitlen(&server->key) > equal_bits) {
        return;
    }
    size_t count = 0;
    server->curves[count++] = MBEDTLS_ECP_DP_SECP256R1;
    for (const mbedtls_ecp_group_id *id = mbedtls_ecp_grp_id_list(); *id != MBEDTLS_ECP_DP_NONE; id++) {
        hr_assert(count < CURVES_MAX);
        server->curves[count++] = *id;
    }
    server->curves[count] = MBEDTLS_ECP_DP_NONE;
    mbedtls_ssl_conf_curves(&server->config, server->curves);
}
#endif

static bool configure(struct hr_tls_server *server, const struct hr_credentials *texts)
{
    mbedtls_ssl_config *config = &server->config;
    const unsigned char *ca = (const void *)texts->ca, *own = (const void *)texts->certificate,
                        *key = (const void *)texts->key;
    if (mbedtls_ssl_config_defaults(config, MBEDTLS_SSL_IS_SERVER, MBEDTLS_SSL_TRANSPORT_STREAM,
                                    MBEDTLS_SSL_PRESET_DEFAULT) != 0 ||
        mbedtls_x509_crt_parse(&server->ca, ca, strlen(texts->ca) + 1) != 0 ||
        mbedtls_x509_crt_parse(&server->certificate, own, strlen(texts->certificate) + 1) != 0 ||
        mbedtls_pk_parse_key(HR_WITH_RANDOM(&server->key, key, strlen(texts->key) + 1, NULL, 0)) != 0) {
        return false;
    }
#if MBEDTLS_VERSION_MAJOR < 3
    mbedtls_ssl_conf_min_version(config, MBEDTLS_SSL_MAJOR_VERSION_3, MBEDTLS_SSL_MINOR_VERSION_3); /* TLS 1.2 */
    prefer_p256(server);
#endif
    mbedtls_ssl_conf_rng(config, hr_draw_random, NULL);
    mbedtls_ssl_conf_authmode(config, MBEDTLS_SSL_VERIFY_REQUIRED);
    mbedtls_ssl_conf_ca_chain(config, &server->ca, NULL);
    return mbedtls_ssl_conf_own_cert(config, &server->certificate, &server->key) == 0;
}

struct hr_tls_server *hr_tls_server_new(const struct hr_credentials *credentials)
{
    struct hr_tls_server *server = malloc(sizeof(*server));
    if (server == NULL) {
        return NULL;
    }
    atomic_init(&server->references, 1);
    mbedtls_ssl_config_init(&server->config);
    mbedtls_x509_crt_init(&server->ca);
    mbedtls_x509_crt_init(&server->certificate);
    mbedtls_pk_init(&server->key);
    if (!configure(server, credentials)) {
        hr_tls_server_free(server);
        return NULL;
    }
    return server;
}

void hr_tls_server_free(struct hr_tls_server *server)
{
    if (server != NULL && atomic_fetch_sub(&server->references, 1) == 1) {
        mbedtls_ssl_config_free(&server->config);
        mbedtls_x509_crt_free(&server->ca);
        mbedtls_x509_crt_free(&server->certificate);
        mbedtls_pk_free(&server->key);
        free(server);
    }
}

static void consume(struct buffer *buffer, size_t bytes)
{
    buffer->begin += bytes;
    if (buffer->begin == buffer->end) {
        buffer->begin = buffer->end = 0;
    }
}

static int put_output(void *user, const unsigned char *from, size_t bytes)
{
    struct buffer *output = &((struct hr_tls_session *)user)->output;
    bytes = hr_min(bytes, BUFFER_BYTES - output->end);
    memcpy(output->at + output->end, from, bytes);
    output->end += bytes;
    return bytes > 0 ? (int)bytes : MBEDTLS_ERR_SSL_WANT_WRITE;
}

static int take_input(void *user, unsigned char *to, size_t bytes)
{
    struct buffer *input = &((struct hr_tls_session *)user)->input;
    bytes = hr_min(bytes, input->end - input->begin);
    memcpy(to, input->at + input->begin, bytes);
    consume(input, bytes);
    return bytes > 0 ? (int)bytes : MBEDTLS_ERR_SSL_WANT_READ;
}

struct hr_tls_session *hr_tls_session_new(struct hr_tls_server *server, struct hr_span first)
{
    hr_assert(first.bytes <= BUFFER_BYTES);
    struct hr_tls_session *session = calloc(1, sizeof(*session));
    if (session == NULL) {
        return NULL;
    }
    session->server = server;
    atomic_fetch_add(&server->references, 1);
    mbedtls_ssl_init(&session->ssl);
    if (mbedtls_ssl_setup(&session->ssl, &server->config) != 0) {
        hr_tls_session_free(session);
        return NULL;
    }
    mbedtls_ssl_set_bio(&session->ssl, session, put_output, take_input, NULL);
    memcpy(session->input.at, first.at, first.bytes);
    session->input.end = first.bytes;
    return session;
}

void hr_tls_session_free(struct hr_tls_session *session)
{
    if (session != NULL) {
        mbedtls_ssl_free(&session->ssl);
        hr_tls_server_free(session->server);
        free(session);
    }
}

int hr_tls_session_transfer(struct hr_tls_session *session, void *plaintext, size_t bytes, bool writes)
{
    int rc;
    do { /* after a record that it ignores, Mbed TLS asks for more although input is left */
        rc = writes ? mbedtls_ssl_write(&session->ssl, plaintext, bytes)
                    : mbedtls_ssl_read(&session->ssl, plaintext, bytes);
    } while (rc == MBEDTLS_ERR_SSL_WANT_READ && session->input.end > 0);
    if (rc == MBEDTLS_ERR_SSL_WANT_READ || rc == MBEDTLS_ERR_SSL_WANT_WRITE) {
        return 0;
    }
    if (rc == 0 || rc == MBEDTLS_ERR_SSL_PEER_CLOSE_NOTIFY) {
        return HR_TLS_SESSION_ENDED;
    }
    return rc > 0 ? rc : HR_TLS_SESSION_FAILED;
}

enum hr_tls_fault hr_tls_session_fault(const struct hr_tls_session *session)
{
    uint32_t flags = mbedtls_ssl_get_verify_result(&session->ssl);
    if (flags == UINT32_MAX) {
        flags = 0; /* there is no result */
    }
    if ((flags & MBEDTLS_X509_BADCERT_NOT_TRUSTED) != 0) {
        return HR_TLS_FAULT_OTHER_CA;
    }
    bool is_out_of_date = (flags & (MBEDTLS_X509_BADCERT_EXPIRED | MBEDTLS_X509_BADCERT_FUTURE)) != 0;
    return is_out_of_date ? HR_TLS_FAULT_EXPIRED : HR_TLS_FAULT_INBOUND;
}

char *hr_tls_session_next(struct hr_tls_session *session, size_t *ret_bytes, bool *ret_sends)
{
    struct buffer *input = &session->input, *output = &session->output;
    *ret_sends = output->end > 0;
    *ret_bytes = *ret_sends ? output->end - output->begin : BUFFER_BYTES - input->end;
    return *ret_sends ? output->at + output->begin : input->at + input->end;
}

void hr_tls_session_advance(struct hr_tls_session *session, size_t bytes)
{
    if (session->output.end > 0) {
        consume(&session->output, bytes);
    } else {
        session->input.end += bytes;
    }
}
