/* Runs before main in a static program, which may be on another distribution than it was built on. */
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#ifdef __GLIBC__
#include <nss.h>
#endif

/* The tarball has time zones for a machine without any. */
static void find_time_zones(void)
{
    static const char beside[] = "/../share/headroom/zoneinfo";
    char path[PATH_MAX] = {0};
    if (access("/usr/share/zoneinfo", F_OK) == 0 || readlink("/proc/self/exe", path, PATH_MAX - sizeof(beside)) <= 0) {
        return;
    }
    char *slash = strrchr(path, '/');
    if (slash != NULL) {
        memcpy(slash, beside, sizeof(beside));
        (void)setenv("TZDIR", path, 0);
    }
}

/* OpenSSL knows only where the builder's distribution keeps them. */
static void find_ca_certificates(void)
{
    static const char *const bundles[] = {"/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt",
                                          "/etc/ssl/ca-bundle.pem", "/etc/ssl/cert.pem"};
    for (size_t i = 0; i < sizeof(bundles) / sizeof(bundles[0]); i++) {
        if (access(bundles[i], R_OK) == 0) {
            (void)setenv("SSL_CERT_FILE", bundles[i], 0); /* the first one stays */
        }
    }
}

__attribute__((constructor)) static void start(void)
{
#ifdef __GLIBC__
    /* These two are built in. Others in nsswitch.conf would be loaded from the machine, with a second C library. */
    (void)__nss_configure_lookup("hosts", "files dns");
    (void)__nss_configure_lookup("passwd", "files");
    (void)__nss_configure_lookup("group", "files");
    (void)__nss_configure_lookup("initgroups", "files");
#endif
    find_time_zones();
    find_ca_certificates();
}
