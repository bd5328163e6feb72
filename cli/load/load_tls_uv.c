#include "cli/load/load_tls_uv.h"

#include <stdlib.h>

struct unsent {
    uv_write_t write;
    char bytes[];
};

struct hr_tls *hr_load_tls_begin(const struct hr_tls_context *context, const struct hr_load_node *node)
{
    struct hr_address address;
    struct hr_span nothing = HR_SPAN("");
    char plaintext[1];
    struct hr_tls *tls =
        hr_address_parse(hr_span_of(node->where), &address) == HR_OK ? hr_tls_new(context, address.host) : NULL;
    if (tls != NULL) {
        (void)hr_tls_decrypt(tls, &nothing, plaintext, sizeof(plaintext));
    }
    return tls;
}

/* A connection that has failed says so when it is read. */
static void on_written(uv_write_t *write, int status)
{
    (void)status;
    free(write);
}

static int send_copy(uv_stream_t *stream, struct hr_span bytes)
{
    struct unsent *unsent = malloc(sizeof(*unsent) + bytes.bytes);
    if (unsent == NULL) {
        return UV_ENOMEM;
    }
    memcpy(unsent->bytes, bytes.at, bytes.bytes);
    const uv_buf_t buffer = uv_buf_init(unsent->bytes, (unsigned)bytes.bytes);
    int status = uv_write(&unsent->write, stream, &buffer, 1, on_written);
    if (status != 0) {
        free(unsent);
    }
    return status;
}

int hr_load_tls_send(struct hr_tls *tls, uv_stream_t *stream, struct hr_span *plaintext)
{
    if (hr_tls_state(tls) == HR_TLS_OPEN && plaintext->bytes > 0) {
        if (!hr_tls_encrypt(tls, *plaintext)) {
            return UV_ENOMEM;
        }
        plaintext->bytes = 0;
    }
    struct hr_span output = hr_tls_output(tls);
    int status = output.bytes > 0 ? send_copy(stream, output) : 0;
    hr_tls_clear_output(tls);
    return status;
}
