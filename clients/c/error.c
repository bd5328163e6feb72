#include "clients/c/error.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

static void keep_on_one_line(char *text)
{
    for (; *text != '\0'; text++) {
        if ((unsigned char)*text < ' ' || *text == '\x7f') {
            *text = '?';
        }
    }
}

bool hrc_fail(struct hrc_error *error, enum headroom_status status, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(error->text, sizeof(error->text), format, arguments);
    va_end(arguments);
    keep_on_one_line(error->text);
    error->status = status;
    return false;
}

bool hrc_fail_errno(struct hrc_error *error, enum headroom_status status, const char *what, int number)
{
    char text[128];
    return hrc_fail(error, status, "%s: %s", what, strerror_r(number, text, sizeof(text)));
}

bool hrc_fail_memory(struct hrc_error *error)
{
    return hrc_fail(error, HEADROOM_NO_MEMORY, "out of memory");
}

void hrc_error_locate(struct hrc_error *error, const char *where)
{
    size_t used = strlen(error->text);
    (void)snprintf(error->text + used, sizeof(error->text) - used, " (%s)", where);
    keep_on_one_line(error->text + used);
}

void hrc_error_clear(struct hrc_error *error)
{
    error->status = HEADROOM_OK;
    error->text[0] = '\0';
}
