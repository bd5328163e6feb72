#include "node/door/resp/resp.h"

#define HEAD_BYTES_MAX 24 /* such as "$123\r\n" */

bool hr_resp_integer(struct hr_span text, int64_t *ret_integer)
{
    size_t first = text.bytes > 0 && text.at[0] == '-';
    int64_t value = 0;
    for (size_t i = first; i < text.bytes; i++) {
        int digit = text.at[i] - '0';
        if (digit < 0 || digit > 9 || value > (INT64_MAX - digit) / 10) {
            return false;
        }
        value = value * 10 + digit;
    }
    if (first == text.bytes) {
        return false;
    }
    *ret_integer = first > 0 ? -value : value;
    return true;
}

bool hr_resp_is(struct hr_span argument, const char *word)
{
    size_t i = 0;
    for (; i < argument.bytes && word[i] != '\0'; i++) {
        int letter = (unsigned char)argument.at[i];
        if ((letter >= 'a' && letter <= 'z' ? letter - 'a' + 'A' : letter) != word[i]) {
            return false;
        }
    }
    return i == argument.bytes && word[i] == '\0';
}

static enum hr_resp_status broken(struct hr_resp_request *request, const char *error)
{
    request->error = error;
    return HR_RESP_BROKEN;
}

/* A type byte, a number and CRLF. */
static enum hr_resp_status read_head(struct hr_span input, struct hr_resp_request *request, int64_t *ret_number)
{
    const char *head = input.at + request->bytes;
    size_t left = input.bytes - request->bytes, end = 1;
    while (end < left && end < HEAD_BYTES_MAX && head[end] != '\r') {
        end++;
    }
    if (end < HEAD_BYTES_MAX && end + 2 > left) {
        return HR_RESP_PARTIAL;
    }
    if (end == HEAD_BYTES_MAX || head[end + 1] != '\n' ||
        !hr_resp_integer((struct hr_span){head + 1, end - 1}, ret_number)) {
        return broken(request, "a length must be a number followed by CRLF");
    }
    request->bytes += end + 2;
    return HR_RESP_WHOLE;
}

static enum hr_resp_status read_bulk(struct hr_span input, struct hr_resp_request *request)
{
    int64_t length = 0;
    if (request->bytes < input.bytes && input.at[request->bytes] != '$') {
        return broken(request, "an argument must be a bulk string");
    }
    enum hr_resp_status status = read_head(input, request, &length);
    if (status != HR_RESP_WHOLE) {
        return status;
    }
    if (length < 0 || length > (int64_t)HR_RESP_REQUEST_BYTES_MAX - (int64_t)request->bytes - 2) {
        return broken(request, length < 0 ? "an argument must not be null" : "a command may have at most 1 MiB");
    }
    const struct hr_span argument = {input.at + request->bytes, (size_t)length};
    if (argument.bytes + 2 > input.bytes - request->bytes) {
        return HR_RESP_PARTIAL;
    }
    if (memcmp(argument.at + argument.bytes, "\r\n", 2) != 0) {
        return broken(request, "an argument must be followed by CRLF");
    }
    request->arguments[request->count++] = argument;
    request->bytes += argument.bytes + 2;
    return HR_RESP_WHOLE;
}

static enum hr_resp_status read_array(struct hr_span input, struct hr_resp_request *request)
{
    int64_t count = 0;
    enum hr_resp_status status = read_head(input, request, &count);
    if (status == HR_RESP_WHOLE && count > HR_RESP_ARGUMENTS_MAX) {
        return broken(request, "a command may have at most 1024 arguments");
    }
    while (status == HR_RESP_WHOLE && request->count < count) {
        status = read_bulk(input, request);
    }
    return status;
}

static bool is_blank(char byte)
{
    return byte == ' ' || byte == '\t' || byte == '\r';
}

static enum hr_resp_status read_line(struct hr_span input, struct hr_resp_request *request)
{
    bool is_long = input.bytes >= HR_RESP_LINE_BYTES_MAX;
    const char *end = memchr(input.at, '\n', is_long ? HR_RESP_LINE_BYTES_MAX : input.bytes);
    if (end == NULL) {
        return is_long ? broken(request, "an inline command may have at most 4096 bytes") : HR_RESP_PARTIAL;
    }
    for (const char *at = input.at; at < end; at++) {
        const char *word = at;
        while (at < end && !is_blank(*at)) {
            at++;
        }
        if (at > word && request->count == HR_RESP_ARGUMENTS_MAX) {
            return broken(request, "a command may have at most 1024 arguments");
        }
        if (at > word) {
            request->arguments[request->count++] = (struct hr_span){word, (size_t)(at - word)};
        }
    }
    request->bytes = (size_t)(end - input.at) + 1;
    /* A web page can make a browser post to any port; the lines of its body would be commands. */
    bool is_http =
        request->count > 0 && (hr_resp_is(request->arguments[0], "POST") || hr_resp_is(request->arguments[0], "HOST:"));
    return is_http ? broken(request, "this port speaks the Redis protocol, not HTTP") : HR_RESP_WHOLE;
}

enum hr_resp_status hr_resp_read(struct hr_span input, struct hr_resp_request *ret_request)
{
    ret_request->bytes = 0;
    ret_request->count = 0;
    if (input.bytes == 0) {
        return HR_RESP_PARTIAL;
    }
    return input.at[0] == '*' ? read_array(input, ret_request) : read_line(input, ret_request);
}
