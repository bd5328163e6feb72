#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <string.h>

#include "cli/init/init.h"

#define SERIAL_BITS 127
#define BACKDATED_DAYS 1 /* so that a machine whose clock is behind accepts a new certificate */

struct extension {
    int id;
    const char *value;
};

static const struct extension ca_extensions[] = {
    {NID_basic_constraints, "critical,CA:TRUE,pathlen:0"},
    {NID_key_usage, "critical,keyCertSign,cRLSign"},
    {NID_subject_key_identifier, "hash"},
    {0},
};

static const struct extension node_extensions[] = {
    {NID_basic_constraints, "critical,CA:FALSE"},   {NID_key_usage, "critical,digitalSignature"},
    {NID_ext_key_usage, "serverAuth,clientAuth"},   {NID_subject_key_identifier, "hash"},
    {NID_authority_key_identifier, "keyid:always"}, {0},
};

struct identity {
    X509 *certificate;
    EVP_PKEY *key;
};

static void identity_deinit(struct identity *identity)
{
    X509_free(identity->certificate);
    EVP_PKEY_free(identity->key);
}

static bool add_name(X509 *certificate, const char *field, const char *value)
{
    return X509_NAME_add_entry_by_txt(X509_get_subject_name(certificate), field, MBSTRING_ASC,
                                      (const unsigned char *)value, -1, -1, 0) == 1;
}

/* Makes a key, and a certificate that lacks its issuer, extensions and signature. */
static bool identity_init(struct identity *identity, const char *organization, const char *name)
{
    *identity = (struct identity){X509_new(), EVP_EC_gen("P-256")};
    X509 *certificate = identity->certificate;
    BIGNUM *serial = BN_new();
    bool is_made = certificate != NULL && identity->key != NULL && serial != NULL &&
                   X509_set_version(certificate, X509_VERSION_3) == 1 &&
                   BN_rand(serial, SERIAL_BITS, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1 &&
                   BN_to_ASN1_INTEGER(serial, X509_get_serialNumber(certificate)) != NULL &&
                   X509_time_adj_ex(X509_getm_notBefore(certificate), -BACKDATED_DAYS, 0, NULL) != NULL &&
                   X509_time_adj_ex(X509_getm_notAfter(certificate), 365 * HR_CERTIFICATE_YEARS, 0, NULL) != NULL &&
                   add_name(certificate, "O", organization) && add_name(certificate, "CN", name) &&
                   X509_set_pubkey(certificate, identity->key) == 1;
    BN_free(serial);
    return is_made;
}

/* Takes the name, which may be NULL after an error. */
static bool add_once(GENERAL_NAMES *names, GENERAL_NAME *name)
{
    for (int i = 0; name != NULL && i < sk_GENERAL_NAME_num(names); i++) {
        if (GENERAL_NAME_cmp(sk_GENERAL_NAME_value(names, i), name) == 0) {
            GENERAL_NAME_free(name);
            return true;
        }
    }
    return name != NULL && sk_GENERAL_NAME_push(names, name) > 0;
}

static bool add_shared_hosts(GENERAL_NAMES *names, struct hr_file_bytes sibling)
{
    BIO *text = BIO_new_mem_buf(sibling.at, (int)sibling.bytes);
    X509 *certificate = text != NULL ? PEM_read_bio_X509(text, NULL, NULL, NULL) : NULL;
    GENERAL_NAMES *its = certificate != NULL ? X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL) : NULL;
    bool is_added = certificate != NULL;
    for (int i = 1; is_added && i < sk_GENERAL_NAME_num(its); i++) {
        is_added = add_once(names, GENERAL_NAME_dup(sk_GENERAL_NAME_value(its, i)));
    }
    GENERAL_NAMES_free(its);
    X509_free(certificate);
    BIO_free(text);
    return is_added;
}

static bool add_hosts(X509 *certificate, const char *const *hosts, struct hr_file_bytes sibling)
{
    GENERAL_NAMES *names = GENERAL_NAMES_new();
    bool is_added = names != NULL;
    for (; is_added && *hosts != NULL; hosts++) {
        ASN1_OCTET_STRING *address = a2i_IPADDRESS(*hosts);
        GENERAL_NAME *name = a2i_GENERAL_NAME(NULL, NULL, NULL, address != NULL ? GEN_IPADD : GEN_DNS, *hosts, 0);
        ASN1_OCTET_STRING_free(address);
        is_added = add_once(names, name);
    }
    is_added = is_added && (sibling.at == NULL || add_shared_hosts(names, sibling));
    is_added = is_added && X509_add1_ext_i2d(certificate, NID_subject_alt_name, names, 0, X509V3_ADD_DEFAULT) == 1;
    GENERAL_NAMES_free(names);
    return is_added;
}

static bool sign(X509 *certificate, const struct identity *issuer, const struct extension *extensions)
{
    X509V3_CTX context;
    bool is_made = X509_set_issuer_name(certificate, X509_get_subject_name(issuer->certificate)) == 1;
    X509V3_set_ctx(&context, issuer->certificate, certificate, NULL, NULL, 0);
    for (; is_made && extensions->value != NULL; extensions++) {
        X509_EXTENSION *extension = X509V3_EXT_nconf_nid(NULL, &context, extensions->id, extensions->value);
        is_made = extension != NULL && X509_add_ext(certificate, extension, -1) == 1;
        X509_EXTENSION_free(extension);
    }
    return is_made && X509_sign(certificate, issuer->key, EVP_sha256()) > 0;
}

/* Empties `memory`. */
static bool take_text(BIO *memory, struct hr_file_bytes *ret_text)
{
    char *at = NULL;
    ret_text->bytes = (size_t)BIO_get_mem_data(memory, &at);
    ret_text->at = strndup(at, ret_text->bytes);
    return ret_text->at != NULL && BIO_reset(memory) == 1;
}

static bool encode(const struct identity *identity, struct hr_certificate *ret_texts)
{
    BIO *memory = BIO_new(BIO_s_mem());
    bool is_encoded = memory != NULL && PEM_write_bio_X509(memory, identity->certificate) == 1 &&
                      take_text(memory, &ret_texts->certificate) &&
                      PEM_write_bio_PrivateKey(memory, identity->key, NULL, NULL, 0, NULL, NULL) == 1 &&
                      take_text(memory, &ret_texts->key);
    BIO_free(memory);
    return is_encoded;
}

static bool decode(const struct hr_certificate *texts, struct identity *identity)
{
    BIO *certificate = BIO_new_mem_buf(texts->certificate.at, (int)texts->certificate.bytes);
    BIO *key = BIO_new_mem_buf(texts->key.at, (int)texts->key.bytes);
    if (certificate != NULL && key != NULL) {
        *identity = (struct identity){PEM_read_bio_X509(certificate, NULL, NULL, NULL),
                                      PEM_read_bio_PrivateKey(key, NULL, NULL, NULL)};
    }
    BIO_free(certificate);
    BIO_free(key);
    return identity->certificate != NULL && identity->key != NULL &&
           X509_check_private_key(identity->certificate, identity->key) == 1;
}

static bool fail(struct hr_problem *problem, const char *what)
{
    const char *reason = ERR_reason_error_string(ERR_peek_last_error());
    hr_problem_what(problem, "%s: %s", what, reason != NULL ? reason : "out of memory");
    return false;
}

bool hr_certificate_new_ca(const char *cluster, struct hr_certificate *ret_ca, struct hr_problem *ret_problem)
{
    struct identity ca;
    bool is_made =
        identity_init(&ca, "Headroom CA", cluster) && sign(ca.certificate, &ca, ca_extensions) && encode(&ca, ret_ca);
    identity_deinit(&ca);
    return is_made || fail(ret_problem, "cannot make the CA");
}

bool hr_certificate_new_node(const struct hr_certificate *ca, const char *node, const char *const *hosts,
                             struct hr_file_bytes sibling, struct hr_certificate *ret_node,
                             struct hr_problem *ret_problem)
{
    struct identity issuer = {0}, subject = {0};
    bool has_issuer = decode(ca, &issuer);
    bool is_made = has_issuer && identity_init(&subject, "Headroom", node) &&
                   add_hosts(subject.certificate, hosts, sibling) &&
                   sign(subject.certificate, &issuer, node_extensions) && encode(&subject, ret_node);
    identity_deinit(&subject);
    identity_deinit(&issuer);
    return is_made || fail(ret_problem, has_issuer ? "cannot make a certificate"
                                                   : "ca.pem and ca.key are not a certificate and its key");
}

static STACK_OF(X509) * read_chain(struct hr_file_bytes pem)
{
    BIO *text = BIO_new_mem_buf(pem.at, (int)pem.bytes);
    STACK_OF(X509) *chain = sk_X509_new_null();
    for (X509 *next; text != NULL && chain != NULL && (next = PEM_read_bio_X509(text, NULL, NULL, NULL)) != NULL;) {
        if (sk_X509_push(chain, next) <= 0) {
            X509_free(next);
        }
    }
    BIO_free(text);
    return chain;
}

const char *hr_certificate_fault(struct hr_file_bytes chain, const char *ca_path)
{
    STACK_OF(X509) *certificates = read_chain(chain);
    X509_STORE *trusted = X509_STORE_new();
    X509_STORE_CTX *context = X509_STORE_CTX_new();
    const char *fault = "it or the CA is not a certificate";
    if (sk_X509_num(certificates) > 0 && trusted != NULL && context != NULL &&
        X509_STORE_load_file(trusted, ca_path) == 1 &&
        X509_STORE_CTX_init(context, trusted, sk_X509_value(certificates, 0), certificates) == 1 &&
        X509_VERIFY_PARAM_set1_host(X509_STORE_CTX_get0_param(context), HR_CERTIFICATE_SHARED_NAME, 0) == 1) {
        fault =
            X509_verify_cert(context) == 1 ? NULL : X509_verify_cert_error_string(X509_STORE_CTX_get_error(context));
    }
    X509_STORE_CTX_free(context);
    X509_STORE_free(trusted);
    sk_X509_pop_free(certificates, X509_free);
    return fault;
}
