#include "clients/c/tls_openssl.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "clients/c/lookup.h"

#define RECORD_BYTES 16384

struct hrc_tls {
    SSL_CTX *context;
    SSL *session;
    struct hrc_buffer ciphertext;
};

/* Reports the oldest of this thread's OpenSSL errors, which caused the others, and leaves none to the application. */
static bool fail(struct hrc_error *error, enum headroom_status status, const char *what)
{
    unsigned long code = ERR_get_error();
    const char *why = ERR_reason_error_string(code);
    ERR_clear_error();
    if (ERR_SYSTEM_ERROR(code)) {
        return hrc_fail_errno(error, status, what, ERR_GET_REASON(code));
    }
    return hrc_fail(error, status, "%s: %s", what, why != NULL ? why : "unknown error");
}

static bool fail_file(struct hrc_error *error, const char *what, const char *path)
{
    (void)fail(error, HEADROOM_INVALID_ARGUMENT, what);
    hrc_error_locate(error, path);
    return false;
}

/* Without this OpenSSL would ask the terminal. */
static int no_password(char *password, int size, int is_writing, void *user)
{
    (void)is_writing;
    (void)user;
    if (size > 0) {
        password[0] = '\0';
    }
    return -1;
}

static bool load_identity(SSL_CTX *context, const struct headroom_options *options, struct hrc_error *error)
{
    const char *key = options->tls_key != NULL ? options->tls_key : options->tls_certificate;
    if (options->tls_certificate == NULL) {
        return key == NULL || hrc_fail(error, HEADROOM_INVALID_ARGUMENT, "tls_key needs tls_certificate");
    }
    SSL_CTX_set_default_passwd_cb(context, no_password);
    if (SSL_CTX_use_PrivateKey_file(context, key, SSL_FILETYPE_PEM) != 1) {
        return fail_file(error, "cannot read an unencrypted PEM key", key);
    }
    if (SSL_CTX_use_certificate_chain_file(context, options->tls_certificate) != 1) {
        return fail_file(error, "cannot read a PEM certificate", options->tls_certificate);
    }
    if (SSL_CTX_check_private_key(context) != 1) {
        ERR_clear_error();
        return hrc_fail(error, HEADROOM_INVALID_ARGUMENT, "the key does not match the certificate (%s)", key);
    }
    return true;
}

static bool load_trust(SSL_CTX *context, const char *ca, struct hrc_error *error)
{
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
    if (ca == NULL) {
        return SSL_CTX_set_default_verify_paths(context) == 1 ||
               fail(error, HEADROOM_INVALID_ARGUMENT, "cannot read the system's CA certificates");
    }
    (void)X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context), X509_V_FLAG_PARTIAL_CHAIN); /* it need be no root */
    return SSL_CTX_load_verify_file(context, ca) == 1 || fail_file(error, "cannot read PEM CA certificates", ca);
}

struct hrc_tls *hrc_tls_new(const struct headroom_options *options, struct hrc_error *error)
{
    struct hrc_tls *tls = calloc(1, sizeof(*tls));
    ERR_clear_error();
    if (tls == NULL || (tls->context = SSL_CTX_new(TLS_client_method())) == NULL) {
        (void)fail(error, HEADROOM_NO_MEMORY, "cannot start OpenSSL");
    } else if (load_identity(tls->context, options, error) && load_trust(tls->context, options->tls_ca, error)) {
        if (SSL_CTX_get_min_proto_version(tls->context) < TLS1_2_VERSION) { /* the system may demand more */
            (void)SSL_CTX_set_min_proto_version(tls->context,
                                                TLS1_2_VERSION); /* none of these fails for these values */
        }
        (void)SSL_CTX_set_cipher_list(tls->context, "ECDHE+AESGCM:ECDHE+CHACHA20");
        (void)SSL_CTX_set_options(tls->context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_TICKET);
        return tls;
    }
    hrc_tls_free(tls);
    return NULL;
}

struct hrc_tls *hrc_tls_share(const struct hrc_tls *tls)
{
    struct hrc_tls *other = calloc(1, sizeof(*other));
    if (other == NULL || SSL_CTX_up_ref(tls->context) != 1) {
        free(other);
        return NULL;
    }
    other->context = tls->context;
    return other;
}

void hrc_tls_free(struct hrc_tls *tls)
{
    if (tls != NULL) {
        SSL_free(tls->session);
        SSL_CTX_free(tls->context);
        hrc_buffer_deinit(&tls->ciphertext);
        free(tls);
    }
}

/* An IP address is not sent as a server name (RFC 6066, section 3). */
static bool expect_host(SSL *session, const char *host)
{
    char name[HRC_HOST_BYTES_MAX + 1]; /* OpenSSL copies it, but takes no const */
    (void)snprintf(name, sizeof(name), "%s", host);
    return X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(session), host) == 1 ||
           (SSL_set1_host(session, name) == 1 && SSL_set_tlsext_host_name(session, name) == 1);
}

bool hrc_tls_begin(struct hrc_tls *tls, const char *host, struct hrc_error *error)
{
    SSL_free(tls->session);
    tls->session = SSL_new(tls->context);
    BIO *in = BIO_new(BIO_s_mem()), *out = BIO_new(BIO_s_mem());
    if (tls->session == NULL || in == NULL || out == NULL || !expect_host(tls->session, host)) {
        (void)BIO_free(in);
        (void)BIO_free(out);
        return fail(error, HEADROOM_NO_MEMORY, "cannot start a TLS session");
    }
    SSL_set_bio(tls->session, in, out);
    SSL_set_connect_state(tls->session);
    return true;
}

bool hrc_tls_is_established(const struct hrc_tls *tls)
{
    return SSL_is_init_finished(tls->session) == 1;
}

static bool fail_session(const struct hrc_tls *tls, struct hrc_error *error)
{
    long verified = SSL_get_verify_result(tls->session);
    if (verified == X509_V_OK) {
        return fail(error, HEADROOM_UNREACHABLE, "the TLS connection failed");
    }
    ERR_clear_error();
    return hrc_fail(error, HEADROOM_UNREACHABLE, "the TLS connection failed: %s",
                    X509_verify_cert_error_string(verified));
}

bool hrc_tls_decrypt(struct hrc_tls *tls, struct headroom_bytes ciphertext, struct hrc_buffer *plaintext,
                     struct hrc_error *error)
{
    size_t size = 0, size_before = plaintext->size;
    ERR_clear_error();
    if (ciphertext.size > 0 && BIO_write_ex(SSL_get_rbio(tls->session), ciphertext.data, ciphertext.size, &size) != 1) {
        return fail_session(tls, error);
    }
    for (;;) {
        if (!hrc_buffer_reserve(plaintext, RECORD_BYTES)) {
            return hrc_fail_memory(error);
        }
        if (SSL_read_ex(tls->session, plaintext->data + plaintext->size, RECORD_BYTES, &size) != 1) {
            break;
        }
        plaintext->size += size;
    }
    int why = SSL_get_error(tls->session, 0);
    if (why == SSL_ERROR_ZERO_RETURN) { /* a last answer may have come with the close */
        return plaintext->size > size_before ||
               hrc_fail(error, HEADROOM_UNREACHABLE, "the TLS connection failed: the connection was closed");
    }
    return why == SSL_ERROR_WANT_READ || fail_session(tls, error);
}

bool hrc_tls_encrypt(struct hrc_tls *tls, struct headroom_bytes plaintext, struct headroom_bytes *ret_ciphertext,
                     struct hrc_error *error)
{
    size_t size = 0;
    BIO *out = SSL_get_wbio(tls->session);
    if (plaintext.size > 0 && SSL_write_ex(tls->session, plaintext.data, plaintext.size, &size) != 1) {
        return fail_session(tls, error);
    }
    size = BIO_ctrl_pending(out);
    hrc_buffer_clear(&tls->ciphertext);
    if (!hrc_buffer_reserve(&tls->ciphertext, size)) {
        return hrc_fail_memory(error);
    }
    if (size > 0 && BIO_read_ex(out, tls->ciphertext.data, size, &tls->ciphertext.size) != 1) {
        return fail_session(tls, error);
    }
    *ret_ciphertext = hrc_buffer_bytes(&tls->ciphertext);
    return true;
}
