// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/tls/certificate.h"

#include <errno.h>
#include <fcntl.h>
#include <ifaddrs.h>
#include <netdb.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/web/broker/state.h"

#define OWN_CHAIN STATE_LIB "/certificate.pem"
#define OWN_KEY   STATE_LIB "/key.pem"

enum {
    FILE_BYTES_MAX = 1024 * 1024,
    VALID_DAYS = 825, // the most that Apple's systems accept
    RENEW_DAYS = 30,
    DAY_S = 24 * 3600,
    SERIAL_BITS = 127,
};

// --- loading -------------------------------------------------------------------------------------

char *certificate_read_file(const char *path, struct text *why)
{
    size_t length;
    CLEANUP_CLOSE int file = open(path, O_RDONLY | O_CLOEXEC);
    char *bytes = file >= 0 ? state_read(file, FILE_BYTES_MAX, &length) : NULL;
    if (bytes == NULL)
        text_add(why, "%s: %s", path, strerror(errno));
    return bytes;
}

static X509 *parse_chain(const char *pem)
{
    BIO *input = BIO_new_mem_buf(pem, -1);
    X509 *first = PEM_read_bio_X509(input, NULL, NULL, NULL);
    BIO_free(input);
    return first;
}

static EVP_PKEY *parse_key(const char *pem)
{
    BIO *input = BIO_new_mem_buf(pem, -1);
    EVP_PKEY *key = PEM_read_bio_PrivateKey(input, NULL, NULL, (void *)""); // never prompts
    BIO_free(input);
    return key;
}

bool certificate_load(struct certificate *certificate, const char *chain_path, const char *key_path,
                      struct text *why)
{
    certificate->chain = certificate_read_file(chain_path, why);
    certificate->key = certificate->chain != NULL ? certificate_read_file(key_path, why) : NULL;
    if (certificate->key == NULL)
        return false;
    X509 *first = parse_chain(certificate->chain);
    EVP_PKEY *key = parse_key(certificate->key);
    if (first == NULL)
        text_add(why, "%s has no certificate in PEM format", chain_path);
    else if (key == NULL)
        text_add(why, "%s has no private key in PEM format without a passphrase", key_path);
    else if (X509_check_private_key(first, key) != 1)
        text_add(why, "%s is not the key of the first certificate in %s", key_path, chain_path);
    else
        chain_fingerprint(first, certificate->fingerprint);
    X509_free(first);
    EVP_PKEY_free(key);
    return certificate->fingerprint[0] != '\0';
}

void certificate_deinit(struct certificate *certificate)
{
    if (certificate->key != NULL)
        explicit_bzero(certificate->key, strlen(certificate->key));
    free(certificate->chain);
    free(certificate->key);
    *certificate = (struct certificate){.chain = NULL};
}

bool certificate_record(const struct certificate *certificate, struct text *why)
{
    CLEANUP_JSON struct json_object *shown = chain_describe(certificate->chain, why);
    if (shown == NULL)
        return false;
    if (state_write_json(AT_FDCWD, HEALTH_CERTIFICATE, shown))
        return true;
    text_add(why, "cannot write " HEALTH_CERTIFICATE ": %s", strerror(errno));
    return false;
}

// --- making one ----------------------------------------------------------------------------------

static void add_addresses(struct text *names)
{
    struct ifaddrs *all;
    if (getifaddrs(&all) != 0)
        return;
    for (const struct ifaddrs *one = all; one != NULL; one = one->ifa_next) {
        char address[NI_MAXHOST];
        if (one->ifa_addr != NULL && names->length + sizeof(address) < names->capacity &&
            getnameinfo(one->ifa_addr, sizeof(struct sockaddr_in6), address, sizeof(address), NULL,
                        0, NI_NUMERICHOST) == 0 &&
            (one->ifa_addr->sa_family == AF_INET || one->ifa_addr->sa_family == AF_INET6) &&
            strchr(address, '%') == NULL)
            text_add(names, ",IP:%s", address);
    }
    freeifaddrs(all);
}

static bool add_extension(X509 *made, int kind, const char *value)
{
    X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, NULL, kind, value);
    bool is_added = extension != NULL && X509_add_ext(made, extension, -1) == 1;
    X509_EXTENSION_free(extension);
    return is_added;
}

static bool fill(X509 *made, EVP_PKEY *key)
{
    char host[HOST_NAME_MAX + 1];
    TEXT(names, 4096);
    state_node_name(host);
    text_add(&names, "DNS:%s,DNS:localhost", host);
    add_addresses(&names);
    BIGNUM *serial = BN_new();
    bool has_serial = serial != NULL &&
                      BN_rand(serial, SERIAL_BITS, BN_RAND_TOP_ANY, BN_RAND_BOTTOM_ANY) == 1 &&
                      BN_to_ASN1_INTEGER(serial, X509_get_serialNumber(made)) != NULL;
    BN_free(serial);
    X509_NAME *subject = X509_get_subject_name(made);
    return has_serial && X509_set_version(made, X509_VERSION_3) == 1 &&
           X509_gmtime_adj(X509_getm_notBefore(made), -DAY_S) != NULL &&
           X509_gmtime_adj(X509_getm_notAfter(made), (long)(VALID_DAYS - 1) * DAY_S) != NULL &&
           X509_NAME_add_entry_by_txt(subject, "CN", MBSTRING_UTF8, (const uint8_t *)host, -1, -1,
                                      0) == 1 &&
           X509_set_issuer_name(made, subject) == 1 && X509_set_pubkey(made, key) == 1 &&
           add_extension(made, NID_subject_alt_name, names.bytes) &&
           add_extension(made, NID_basic_constraints, "critical,CA:FALSE") &&
           add_extension(made, NID_ext_key_usage, "serverAuth") &&
           X509_sign(made, key, EVP_sha256()) > 0;
}

static bool store(const char *path, BIO *pem)
{
    char *bytes;
    long length = BIO_get_mem_data(pem, &bytes);
    return state_write(AT_FDCWD, path, bytes, (size_t)length);
}

static bool make_own(struct text *why)
{
    EVP_PKEY *key = EVP_EC_gen("P-256");
    X509 *made = X509_new();
    BIO *key_pem = BIO_new(BIO_s_secmem()), *chain_pem = BIO_new(BIO_s_mem());
    bool is_made = key != NULL && made != NULL && fill(made, key) &&
                   PEM_write_bio_PrivateKey(key_pem, key, NULL, NULL, 0, NULL, NULL) == 1 &&
                   PEM_write_bio_X509(chain_pem, made) == 1;
    bool is_stored = is_made && store(OWN_KEY, key_pem) && store(OWN_CHAIN, chain_pem);
    if (!is_stored)
        text_add(why, "cannot make a certificate in " STATE_LIB ": %s",
                 is_made ? strerror(errno) : "OpenSSL has failed; give --certificate and --key");
    BIO_free(key_pem);
    BIO_free(chain_pem);
    X509_free(made);
    EVP_PKEY_free(key);
    return is_stored;
}

static bool lasts(const char *chain)
{
    time_t soon = time(NULL) + (time_t)RENEW_DAYS * DAY_S;
    X509 *first = parse_chain(chain);
    bool is_valid = X509_cmp_time(X509_get0_notAfter(first), &soon) > 0;
    X509_free(first);
    return is_valid;
}

bool certificate_load_own(struct certificate *certificate, struct text *why)
{
    TEXT(ignored, 1); // a self-signed certificate is simply made again
    if (certificate_load(certificate, OWN_CHAIN, OWN_KEY, &ignored) && lasts(certificate->chain))
        return true;
    certificate_deinit(certificate);
    return make_own(why) && certificate_load(certificate, OWN_CHAIN, OWN_KEY, why);
}

bool certificate_load_default(struct certificate *certificate, struct text *why)
{
    if (access(CERTIFICATE_INSTALLED, F_OK) != 0 && errno == ENOENT)
        return certificate_load_own(certificate, why);
    if (certificate_load(certificate, CERTIFICATE_INSTALLED, CERTIFICATE_INSTALLED, why))
        return true;
    text_add(why, "; run `lunvm-web certificate set` or `lunvm-web certificate reset`");
    return false;
}

int certificate_lock(struct text *why)
{
    int lock = state_lock(STATE_RUN "/certificate.lock");
    if (lock < 0)
        text_add(why, "cannot lock the certificate in " STATE_RUN ": %s", strerror(errno));
    return lock;
}
