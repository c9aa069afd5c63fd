// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/tls/chain.h"

#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <string.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/web/broker/state.h"

enum {
    CHAIN_LENGTH_MAX = 10,
    NAME_BYTES = 256,
    RSA_BITS_MIN = 2048,
    SECURITY_LEVEL = 2, // of OpenSSL: no SHA-1, and no short keys
    WARNING_S = 30 * 24 * 3600,
};

typedef STACK_OF(X509) certificate_list;

static void free_list(certificate_list **list)
{
    sk_X509_pop_free(*list, X509_free);
}

#define CLEANUP_LIST __attribute__((cleanup(free_list)))

// --- reading -------------------------------------------------------------------------------------

// Without indentation and empty lines, and each block on a new line: a byte order mark may precede
// it, or the end of a file that had no final newline.
static BIO *open_tidied(const char *pem)
{
    static const char begin[] = "-----BEGIN ";
    BIO *tidied = BIO_new(BIO_s_secmem());
    CHECK(tidied != NULL);
    for (bool is_line_start = true; *pem != '\0'; pem++) {
        if (is_line_start && strchr(" \t\r\n", *pem) != NULL)
            continue;
        if (!is_line_start && strncmp(pem, begin, strlen(begin)) == 0)
            BIO_puts(tidied, "\n");
        is_line_start = *pem == '\n' || *pem == '\r';
        BIO_write(tidied, is_line_start ? "\n" : pem, 1);
    }
    BIO_set_mem_eof_return(tidied, 0);
    return tidied;
}

static certificate_list *read_certificates(const char *pem, struct text *why)
{
    certificate_list *list = sk_X509_new_null();
    BIO *input = open_tidied(pem);
    for (X509 *one; (one = PEM_read_bio_X509(input, NULL, NULL, (void *)"")) != NULL;) {
        CHECK(X509_add_cert(list, one, X509_ADD_FLAG_NO_DUP | X509_ADD_FLAG_UP_REF) == 1);
        X509_free(one);
    }
    BIO_free(input);
    if (ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE)
        text_add(why, "certificate number %d is damaged or cut off", sk_X509_num(list) + 1);
    else if (sk_X509_num(list) == 0)
        text_add(why, "there is no certificate in PEM format (-----BEGIN CERTIFICATE-----); "
                      "convert DER or PKCS #12 with openssl");
    else
        return list;
    free_list(&list);
    return NULL;
}

static bool suits_browsers(const EVP_PKEY *key)
{
    char curve[NAME_BYTES];
    if (EVP_PKEY_is_a(key, "RSA"))
        return EVP_PKEY_get_bits(key) >= RSA_BITS_MIN;
    return EVP_PKEY_get_group_name(key, curve, sizeof(curve), NULL) == 1 &&
           (strcmp(curve, SN_X9_62_prime256v1) == 0 || strcmp(curve, SN_secp384r1) == 0);
}

static EVP_PKEY *read_key(const char *pem, struct text *why)
{
    BIO *input = open_tidied(pem);
    EVP_PKEY *key = PEM_read_bio_PrivateKey(input, NULL, NULL, (void *)""); // never prompts
    BIO_free(input);
    if (key != NULL && suits_browsers(key))
        return key;
    if (key != NULL)
        text_add(why, "browsers need an RSA key of at least %d bits, or one on P-256 or P-384",
                 RSA_BITS_MIN);
    else if (strstr(pem, "ENCRYPTED") != NULL)
        text_add(why, "the private key has a passphrase; remove it with `openssl pkey`");
    else
        text_add(why, "there is no private key in PEM format");
    EVP_PKEY_free(key);
    return NULL;
}

// In ASCII, with escapes.
static const char *spell(const X509_NAME *name, char spelled[NAME_BYTES])
{
    BIO *output = BIO_new(BIO_s_mem());
    X509_NAME_print_ex(output, name, 0, XN_FLAG_RFC2253);
    int length = BIO_read(output, spelled, NAME_BYTES - 1);
    spelled[length > 0 ? length : 0] = '\0';
    BIO_free(output);
    return spelled;
}

// --- checking ------------------------------------------------------------------------------------

// The key's certificate comes first, and each is followed by its issuer.
static bool sort(certificate_list *list, const EVP_PKEY *key, struct text *why)
{
    char name[NAME_BYTES];
    int count = sk_X509_num(list);
    for (int place = 0; place < count; place++) {
        int found = place;
        while (found < count &&
               (place == 0 ? X509_check_private_key(sk_X509_value(list, found), key) != 1
                           : X509_check_issued(sk_X509_value(list, found),
                                               sk_X509_value(list, place - 1)) != X509_V_OK))
            found++;
        if (found == count) {
            if (place == 0)
                text_add(why, "the private key does not belong to the certificate");
            else
                text_add(why, "the chain is broken: no other certificate in it has issued '%s'",
                         spell(X509_get_subject_name(sk_X509_value(list, place - 1)), name));
            return false;
        }
        sk_X509_insert(list, sk_X509_delete(list, found), place);
    }
    return true;
}

// Signatures, dates and purposes, up to `anchor`; with NULL, up to an authority of this host.
static bool verify(certificate_list *list, X509 *anchor, struct text *why)
{
    char name[NAME_BYTES];
    X509_STORE *trusted = X509_STORE_new();
    X509_STORE_CTX *context = X509_STORE_CTX_new();
    CHECK(trusted != NULL && context != NULL);
    if (anchor != NULL)
        X509_STORE_add_cert(trusted, anchor);
    else
        X509_STORE_set_default_paths(trusted);
    CHECK(X509_STORE_CTX_init(context, trusted, sk_X509_value(list, 0), list) == 1);
    X509_STORE_CTX_set_flags(context, X509_V_FLAG_PARTIAL_CHAIN);
    X509_STORE_CTX_set_purpose(context, X509_PURPOSE_SSL_SERVER);
    X509_VERIFY_PARAM_set_auth_level(X509_STORE_CTX_get0_param(context), SECURITY_LEVEL);
    bool is_valid = X509_verify_cert(context) == 1;
    if (!is_valid) {
        const X509 *culprit = X509_STORE_CTX_get_current_cert(context) ?: sk_X509_value(list, 0);
        text_add(why, "'%s': %s", spell(X509_get_subject_name(culprit), name),
                 X509_verify_cert_error_string(X509_STORE_CTX_get_error(context)));
    }
    X509_STORE_CTX_free(context);
    X509_STORE_free(trusted);
    return is_valid;
}

static bool check(certificate_list *list, const EVP_PKEY *key, struct text *why)
{
    if (sk_X509_num(list) > CHAIN_LENGTH_MAX) {
        text_add(why, "a chain has at most %d certificates", CHAIN_LENGTH_MAX);
        return false;
    }
    if (!sort(list, key, why) || !verify(list, sk_X509_value(list, sk_X509_num(list) - 1), why))
        return false;
    if (X509_get_ext_by_NID(sk_X509_value(list, 0), NID_subject_alt_name, -1) >= 0)
        return true;
    text_add(why, "the certificate has no subject alternative name, which browsers need");
    return false;
}

static char *encode(const certificate_list *list, const EVP_PKEY *key)
{
    char *bytes;
    BIO *output = BIO_new(BIO_s_secmem());
    for (int i = 0; i < sk_X509_num(list); i++)
        CHECK(PEM_write_bio_X509(output, sk_X509_value(list, i)) == 1);
    CHECK(PEM_write_bio_PrivateKey(output, key, NULL, NULL, 0, NULL, NULL) == 1);
    long length = BIO_get_mem_data(output, &bytes);
    char *pem = strndup(bytes, (size_t)length);
    CHECK(pem != NULL);
    BIO_free(output);
    return pem;
}

char *chain_prepare(const char *certificates, const char *key, struct text *why)
{
    CLEANUP_LIST certificate_list *list = read_certificates(certificates, why);
    EVP_PKEY *parsed = list != NULL ? read_key(key, why) : NULL;
    char *pem = parsed != NULL && check(list, parsed, why) ? encode(list, parsed) : NULL;
    EVP_PKEY_free(parsed);
    return pem;
}

// --- describing ----------------------------------------------------------------------------------

void chain_fingerprint(const X509 *certificate, char fingerprint[CHAIN_FINGERPRINT_BYTES])
{
    uint8_t digest[EVP_MAX_MD_SIZE];
    unsigned length;
    struct text text;
    CHECK(X509_digest(certificate, EVP_sha256(), digest, &length) == 1);
    text_init(&text, fingerprint, CHAIN_FINGERPRINT_BYTES);
    for (unsigned i = 0; i < length; i++)
        text_add(&text, "%s%02X", i > 0 ? ":" : "", digest[i]);
}

static void add_names(struct json_object *names, const X509 *certificate)
{
    GENERAL_NAMES *all = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
    for (int i = 0, type; i < sk_GENERAL_NAME_num(all); i++) {
        char name[NAME_BYTES] = "";
        const ASN1_STRING *value = GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(all, i), &type);
        if (type == GEN_DNS)
            (void)snprintf(name, sizeof(name), "%.*s", value->length, value->data);
        else if (type == GEN_IPADD && value->length == sizeof(struct in_addr))
            inet_ntop(AF_INET, value->data, name, sizeof(name));
        else if (type == GEN_IPADD && value->length == sizeof(struct in6_addr))
            inet_ntop(AF_INET6, value->data, name, sizeof(name));
        if (name[0] != '\0')
            json_append_text(names, name);
    }
    GENERAL_NAMES_free(all);
}

// By the first label, since the host may not know its domain.
static bool may_name_this_host(struct json_object *names)
{
    char host[HOST_NAME_MAX + 1];
    state_node_name(host);
    size_t length = strcspn(host, ".");
    for (size_t i = 0; i < json_length(names); i++) {
        const char *name = json_object_get_string(json_at(names, i));
        if (name[0] == '*' ||
            (strcspn(name, ".") == length && strncasecmp(name, host, length) == 0))
            return true;
    }
    return false;
}

static void add_warnings(struct json_object *shown, certificate_list *list, time_t expiry)
{
    struct json_object *warnings = json_add_array(shown, "warnings");
    TEXT(distrust, 3 * NAME_BYTES);
    text_add(&distrust, "this host does not trust it, and browsers may not either: ");
    if (expiry < time(NULL) + WARNING_S)
        json_append_text(warnings,
                         expiry < time(NULL) ? "it has expired" : "it expires within 30 days");
    if (!may_name_this_host(json_object_object_get(shown, "names")))
        json_append_text(warnings, "none of its names is that of this host");
    if (!verify(list, NULL, &distrust))
        json_append_text(warnings, distrust.bytes);
}

struct json_object *chain_describe(const char *certificates, struct text *why)
{
    char name[NAME_BYTES], fingerprint[CHAIN_FINGERPRINT_BYTES];
    struct tm end;
    CLEANUP_LIST certificate_list *list = read_certificates(certificates, why);
    if (list == NULL)
        return NULL;
    const X509 *first = sk_X509_value(list, 0);
    time_t expiry = ASN1_TIME_to_tm(X509_get0_notAfter(first), &end) == 1 ? timegm(&end) : 0;
    struct json_object *shown = json_object_new_object();
    chain_fingerprint(first, fingerprint);
    json_add_text(shown, "subject", spell(X509_get_subject_name(first), name));
    json_add_text(shown, "issuer", spell(X509_get_issuer_name(first), name));
    add_names(json_add_array(shown, "names"), first);
    json_add_signed(shown, "expires_ms", (int64_t)expiry * 1000);
    json_add_text(shown, "fingerprint", fingerprint);
    add_warnings(shown, list, expiry);
    return shown;
}
