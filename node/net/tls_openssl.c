#include "node/net/tls_openssl.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/minmax.h"

/* A new certificate may come from a machine whose clock is ahead, and a refused file is not read again by itself. */
#define CLOCK_AHEAD_S_MAX 60
/* Java refuses a handshake message of over 32 KiB. */
#define CA_NAMES_BYTES_MAX (24 << 10)

struct hr_tls_context {
    SSL_CTX *ssl;
    bool is_server;
};

struct hr_tls {
    SSL *ssl;
    enum hr_tls_state state;
    const char *failure;
    struct hr_span *input; /* during hr_tls_decrypt; else NULL */
    char *output;
    size_t output_bytes, output_room;
};

/* Takes the oldest of this thread's errors, which is the cause of the others. */
static const char *take_error(void)
{
    unsigned long error = ERR_get_error();
    const char *why = ERR_SYSTEM_ERROR(error) ? strerror(ERR_GET_REASON(error)) : ERR_reason_error_string(error);
    ERR_clear_error();
    return why != NULL ? why : "unknown error";
}

/* --- a BIO on the session's buffers. OpenSSL's memory BIO would copy the input, and never shrink. --- */

static int read_input(BIO *bio, char *to, size_t room, size_t *ret_bytes)
{
    struct hr_span *input = ((struct hr_tls *)BIO_get_data(bio))->input;
    BIO_clear_retry_flags(bio);
    if (input == NULL || input->bytes == 0) {
        BIO_set_retry_read(bio);
        return 0;
    }
    *ret_bytes = room < input->bytes ? room : input->bytes;
    memcpy(to, input->at, *ret_bytes);
    *input = (struct hr_span){input->at + *ret_bytes, input->bytes - *ret_bytes};
    return 1;
}

static int write_output(BIO *bio, const char *from, size_t bytes, size_t *ret_bytes)
{
    struct hr_tls *tls = BIO_get_data(bio);
    if (bytes > tls->output_room - tls->output_bytes) {
        size_t room = 2 * tls->output_bytes + bytes;
        char *output = realloc(tls->output, room);
        if (output == NULL) {
            return 0;
        }
        tls->output = output;
        tls->output_room = room;
    }
    memcpy(tls->output + tls->output_bytes, from, bytes);
    tls->output_bytes += bytes;
    *ret_bytes = bytes;
    return 1;
}

static long control(BIO *bio, int command, long number, void *pointer)
{
    (void)bio;
    (void)number;
    (void)pointer;
    return command == BIO_CTRL_FLUSH;
}

static BIO_METHOD *buffers_method; /* until the process ends */

static void make_buffers_method(void)
{
    buffers_method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "headroom");
    if (buffers_method != NULL) {
        (void)BIO_meth_set_read_ex(buffers_method, read_input); /* none of these can fail */
        (void)BIO_meth_set_write_ex(buffers_method, write_output);
        (void)BIO_meth_set_ctrl(buffers_method, control);
    }
}

/* --- contexts --- */

static bool is_given(const char *path)
{
    return path != NULL && path[0] != '\0';
}

static bool refuse(struct hr_problem *problem, const char *path, const char *expected)
{
    hr_problem_what(problem, "cannot read %s: %s", expected, take_error());
    hr_problem_where(problem, "%s", path);
    return false;
}

/* Without this callback, OpenSSL would prompt on the terminal for a key's password. */
static int no_password(char *password, int room, int is_writing, void *user)
{
    (void)is_writing;
    (void)user;
    if (room > 0) {
        password[0] = '\0';
    }
    return -1;
}

static bool load_identity(SSL_CTX *ssl, const struct hr_tls_options *options, struct hr_problem *problem)
{
    if (!is_given(options->certificate) || !is_given(options->key)) {
        return (!options->is_server && !is_given(options->certificate) && !is_given(options->key)) ||
               hr_problem_set(problem, "TLS", "a certificate and its key are needed together");
    }
    SSL_CTX_set_default_passwd_cb(ssl, no_password);
    if (SSL_CTX_use_PrivateKey_file(ssl, options->key, SSL_FILETYPE_PEM) != 1) {
        return refuse(problem, options->key, "an unencrypted PEM key");
    }
    if (SSL_CTX_use_certificate_chain_file(ssl, options->certificate) != 1) {
        return refuse(problem, options->certificate, "a PEM certificate");
    }
    if (SSL_CTX_check_private_key(ssl) != 1) {
        ERR_clear_error();
        return hr_problem_set(problem, options->key, "the key does not match the certificate");
    }
    return true;
}

/* Otherwise the first handshake parses them, while other workers share the certificates. OpenSSL guards that with an
 * atomic flag, which ThreadSanitizer does not see. */
static void parse_ca_extensions(SSL_CTX *ssl)
{
    STACK_OF(X509_OBJECT) *cas = X509_STORE_get0_objects(SSL_CTX_get_cert_store(ssl));
    for (int i = 0; i < sk_X509_OBJECT_num(cas); i++) {
        X509 *ca = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(cas, i));
        if (ca != NULL) {
            (void)X509_check_purpose(ca, -1, 0); /* a faulty certificate fails its handshakes */
        }
    }
    ERR_clear_error();
}

static bool load_trust(SSL_CTX *ssl, const struct hr_tls_options *options, struct hr_problem *problem)
{
    if (!is_given(options->ca) && options->is_server) {
        return true;
    }
    SSL_CTX_set_verify(ssl, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
    if (!is_given(options->ca)) {
        return SSL_CTX_set_default_verify_paths(ssl) == 1 || refuse(problem, "TLS", "the system's CA certificates");
    }
    (void)X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(ssl), X509_V_FLAG_PARTIAL_CHAIN); /* allow intermediate CAs */
    if (SSL_CTX_load_verify_file(ssl, options->ca) != 1) {
        return refuse(problem, options->ca, "PEM CA certificates");
    }
    parse_ca_extensions(ssl);
    return true;
}

/* A client with several certificates chooses by these names, and sends none whose chain lacks them. So a trusted
 * certificate that is no CA is named by its issuer, and if not all names fit, none is sent. */
static bool name_cas(SSL_CTX *ssl, struct hr_problem *problem)
{
    STACK_OF(X509_OBJECT) *cas = X509_STORE_get0_objects(SSL_CTX_get_cert_store(ssl));
    STACK_OF(X509_NAME) *names = sk_X509_NAME_new_reserve(NULL, sk_X509_OBJECT_num(cas));
    bool has_memory = names != NULL;
    int bytes = 0;
    for (int i = 0; i < sk_X509_OBJECT_num(cas) && has_memory; i++) {
        X509 *ca = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(cas, i));
        if (ca != NULL) { /* else it is a revocation list */
            const X509_NAME *name = X509_check_ca(ca) != 0 ? X509_get_subject_name(ca) : X509_get_issuer_name(ca);
            X509_NAME *copy = X509_NAME_dup(name);
            has_memory = copy != NULL && sk_X509_NAME_push(names, copy) > 0;
            bytes += 2 + i2d_X509_NAME(name, NULL);
        }
    }
    if (has_memory && bytes <= CA_NAMES_BYTES_MAX) {
        SSL_CTX_set_client_CA_list(ssl, names);
    } else {
        sk_X509_NAME_pop_free(names, X509_NAME_free);
    }
    return has_memory || hr_problem_set(problem, "TLS", "not enough memory");
}

static int64_t seconds_until(const ASN1_TIME *date)
{
    int days = 0, seconds = 0;
    return ASN1_TIME_diff(&days, &seconds, NULL, date) == 1 ? (int64_t)days * 86400 + seconds : 0;
}

/* NULL: it is valid now. */
static const char *date_fault(const X509 *certificate)
{
    if (seconds_until(X509_get0_notAfter(certificate)) <= 0) {
        return "has expired";
    }
    return seconds_until(X509_get0_notBefore(certificate)) > CLOCK_AHEAD_S_MAX ? "is not valid yet" : NULL;
}

/* Its own chain must be valid throughout. One valid CA is enough, because bundles keep old ones. */
static bool check_dates(SSL_CTX *ssl, const struct hr_tls_options *options, struct hr_problem *problem)
{
    STACK_OF(X509_OBJECT) *cas = X509_STORE_get0_objects(SSL_CTX_get_cert_store(ssl));
    STACK_OF(X509) *chain = NULL;
    (void)SSL_CTX_get0_chain_certs(ssl, &chain); /* it cannot fail */
    for (int i = 0; i <= hr_max(sk_X509_num(chain), 0); i++) {
        const char *fault = date_fault(i == 0 ? SSL_CTX_get0_certificate(ssl) : sk_X509_value(chain, i - 1));
        if (fault != NULL) {
            hr_problem_what(problem, "certificate %d of the file %s", i + 1, fault);
            hr_problem_where(problem, "%s", options->certificate);
            return false;
        }
    }
    bool has_valid_ca = !is_given(options->ca);
    for (int i = 0; i < sk_X509_OBJECT_num(cas) && !has_valid_ca; i++) {
        const X509 *ca = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(cas, i));
        has_valid_ca = ca != NULL && date_fault(ca) == NULL;
    }
    return has_valid_ca || hr_problem_set(problem, options->ca, "every CA of the file has expired or is not valid yet");
}

static int select_protocol(SSL *ssl, const unsigned char **ret_name, unsigned char *ret_bytes,
                           const unsigned char *offered, unsigned offered_bytes, void *user)
{
    size_t bytes = strlen(user);
    (void)ssl;
    for (size_t at = 0; at < offered_bytes; at += 1U + offered[at]) {
        if (offered[at] == bytes && bytes < offered_bytes - at && memcmp(offered + at + 1, user, bytes) == 0) {
            *ret_name = offered + at + 1;
            *ret_bytes = offered[at];
            return SSL_TLSEXT_ERR_OK;
        }
    }
    return SSL_TLSEXT_ERR_NOACK;
}

static void configure(SSL_CTX *ssl, const struct hr_tls_options *options)
{
    if (SSL_CTX_get_min_proto_version(ssl) < TLS1_2_VERSION) {    /* the system may demand more */
        (void)SSL_CTX_set_min_proto_version(ssl, TLS1_2_VERSION); /* none of these fails for these values */
    }
    (void)SSL_CTX_set_cipher_list(ssl, "ECDHE+AESGCM:ECDHE+CHACHA20");
    (void)SSL_CTX_set_options(ssl, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_TICKET | SSL_OP_NO_COMPRESSION);
    (void)SSL_CTX_set_num_tickets(ssl, 0);
    (void)SSL_CTX_set_session_cache_mode(ssl, SSL_SESS_CACHE_OFF);
    (void)SSL_CTX_set_mode(ssl, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
    if (options->alpn != NULL) {
        union {
            const char *literal;
            void *user;
        } name = {options->alpn};
        SSL_CTX_set_alpn_select_cb(ssl, select_protocol, name.user);
    }
}

struct hr_tls_context *hr_tls_context_new(const struct hr_tls_options *options, struct hr_problem *ret_problem)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, make_buffers_method); /* it never fails */
    struct hr_tls_context *context = malloc(sizeof(*context));
    SSL_CTX *ssl = SSL_CTX_new(options->is_server ? TLS_server_method() : TLS_client_method());
    if (context == NULL || ssl == NULL || buffers_method == NULL) {
        (void)hr_problem_set(ret_problem, "TLS", "cannot start OpenSSL");
    } else if (load_identity(ssl, options, ret_problem) && load_trust(ssl, options, ret_problem) &&
               (!options->is_server || name_cas(ssl, ret_problem)) &&
               (!options->checks_dates || check_dates(ssl, options, ret_problem))) {
        configure(ssl, options);
        *context = (struct hr_tls_context){ssl, options->is_server};
        return context;
    }
    SSL_CTX_free(ssl);
    free(context);
    return NULL;
}

void hr_tls_context_free(struct hr_tls_context *context)
{
    if (context != NULL) {
        SSL_CTX_free(context->ssl);
        free(context);
    }
}

static int64_t expiry_of(const X509 *certificate)
{
    struct tm end;
    return certificate != NULL && ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &end) == 1 ? timegm(&end) : 0;
}

int64_t hr_tls_context_expiry_s(const struct hr_tls_context *context)
{
    STACK_OF(X509_OBJECT) *cas = X509_STORE_get0_objects(SSL_CTX_get_cert_store(context->ssl));
    STACK_OF(X509) *chain = NULL;
    int64_t own = expiry_of(SSL_CTX_get0_certificate(context->ssl)), trusted = 0;
    (void)SSL_CTX_get0_chain_certs(context->ssl, &chain); /* it cannot fail */
    for (int i = 0; i < sk_X509_num(chain); i++) {
        own = hr_min(own, expiry_of(sk_X509_value(chain, i)));
    }
    for (int i = 0; i < sk_X509_OBJECT_num(cas); i++) {
        trusted = hr_max(trusted, expiry_of(X509_OBJECT_get0_X509(sk_X509_OBJECT_value(cas, i))));
    }
    return trusted > 0 ? hr_min(own, trusted) : own;
}

/* --- sessions --- */

/* An IP address is not sent as a server name (RFC 6066, section 3). */
static bool expect_host(SSL *ssl, const char *host)
{
    if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), host) == 1) {
        return true;
    }
    char *name = strdup(host); /* OpenSSL copies it, but takes no const */
    bool is_set = name != NULL && SSL_set1_host(ssl, name) == 1 && SSL_set_tlsext_host_name(ssl, name) == 1;
    free(name);
    return is_set;
}

struct hr_tls *hr_tls_new(const struct hr_tls_context *context, const char *host)
{
    struct hr_tls *tls = calloc(1, sizeof(*tls));
    SSL *ssl = SSL_new(context->ssl);
    BIO *bio = BIO_new(buffers_method);
    if (tls == NULL || ssl == NULL || bio == NULL || (host != NULL && !expect_host(ssl, host))) {
        (void)BIO_free(bio);
        SSL_free(ssl);
        free(tls);
        return NULL;
    }
    BIO_set_data(bio, tls);
    BIO_set_init(bio, 1);
    SSL_set_bio(ssl, bio, bio);
    if (context->is_server) {
        SSL_set_accept_state(ssl);
    } else {
        SSL_set_connect_state(ssl);
    }
    tls->ssl = ssl;
    return tls;
}

void hr_tls_free(struct hr_tls *tls)
{
    if (tls != NULL) {
        SSL_free(tls->ssl);
        free(tls->output);
        free(tls);
    }
}

enum hr_tls_state hr_tls_state(const struct hr_tls *tls)
{
    return tls->state;
}

const char *hr_tls_failure(const struct hr_tls *tls)
{
    return tls->failure != NULL ? tls->failure : "the connection was closed";
}

static void note_failure(struct hr_tls *tls)
{
    long verified = SSL_get_verify_result(tls->ssl);
    const char *why = take_error();
    tls->failure = verified == X509_V_OK ? why : X509_verify_cert_error_string(verified);
    tls->state = HR_TLS_FAILED;
}

size_t hr_tls_decrypt(struct hr_tls *tls, struct hr_span *ciphertext, char *plaintext, size_t room)
{
    size_t total = 0, bytes = 0;
    if (tls->state > HR_TLS_OPEN) {
        return 0;
    }
    if (ERR_peek_error() != 0) { /* clearing is slow even if there is nothing to clear */
        ERR_clear_error();
    }
    tls->input = ciphertext;
    bool is_done = room == 0; /* a read that finds nothing would still allocate a record's buffer */
    while (!is_done && SSL_read_ex(tls->ssl, plaintext + total, room - total, &bytes) == 1) {
        total += bytes;
        is_done = total == room || (ciphertext->bytes == 0 && SSL_has_pending(tls->ssl) == 0);
    }
    tls->input = NULL;
    int error = is_done ? SSL_ERROR_WANT_READ : SSL_get_error(tls->ssl, 0);
    if (error == SSL_ERROR_ZERO_RETURN) {
        tls->state = HR_TLS_CLOSED;
    } else if (error != SSL_ERROR_WANT_READ) {
        note_failure(tls);
    } else if (SSL_is_init_finished(tls->ssl) || total > 0) {
        tls->state = HR_TLS_OPEN;
    }
    return total;
}

static bool can_send(const struct hr_tls *tls)
{
    return tls->state == HR_TLS_OPEN || tls->state == HR_TLS_CLOSED;
}

bool hr_tls_encrypt(struct hr_tls *tls, struct hr_span plaintext)
{
    size_t bytes;
    if (can_send(tls) && plaintext.bytes > 0 && SSL_write_ex(tls->ssl, plaintext.at, plaintext.bytes, &bytes) != 1) {
        note_failure(tls);
    }
    return can_send(tls);
}

void hr_tls_shut_down(struct hr_tls *tls)
{
    if (can_send(tls) && SSL_shutdown(tls->ssl) < 0) {
        note_failure(tls);
    }
}

struct hr_span hr_tls_output(const struct hr_tls *tls)
{
    return (struct hr_span){tls->output, tls->output_bytes};
}

void hr_tls_clear_output(struct hr_tls *tls)
{
    free(tls->output);
    tls->output = NULL;
    tls->output_bytes = tls->output_room = 0;
}
