#include <errno.h>
#include <stdint.h>
#include <stdio.h>
#include <unistd.h>
#include <zlib.h>

#include "cli/audit/audit.h"

#define CONTENT_BYTES_MAX (UINT64_C(16) << 30)

bool hr_is_gzip(int fd)
{
    uint8_t magic[2];
    return pread(fd, magic, sizeof(magic), 0) == sizeof(magic) && magic[0] == 0x1f && magic[1] == 0x8b;
}

/* 0 or an errno. */
static int copy(gzFile in, FILE *out)
{
    static char buffer[1 << 16];
    uint64_t bytes = 0;
    int count = 0, status = Z_OK;
    while ((count = gzread(in, buffer, sizeof(buffer))) > 0) {
        bytes += (uint64_t)count;
        if (bytes > CONTENT_BYTES_MAX || fwrite(buffer, (size_t)count, 1, out) != 1) {
            return bytes > CONTENT_BYTES_MAX ? EFBIG : errno;
        }
    }
    (void)gzerror(in, &status);
    if (status != Z_OK) {
        return status == Z_ERRNO ? EIO : EBADMSG;
    }
    return fflush(out) == 0 ? 0 : errno;
}

int hr_gunzip(int fd)
{
    FILE *out = tmpfile();
    if (out == NULL) {
        return -1;
    }
    gzFile in = gzdopen(dup(fd), "rb");
    int error = in == NULL ? ENOMEM : copy(in, out);
    int plain = error == 0 ? dup(fileno(out)) : -1;
    if (error == 0) {
        error = errno;
    }
    (void)gzclose(in); /* it was only read, and NULL is allowed */
    (void)fclose(out); /* it was flushed, or is not needed */
    errno = error;
    return plain;
}
