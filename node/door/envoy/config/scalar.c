#include <strings.h>

#include "node/door/envoy/config/config.h"

static bool is_word(struct hr_span text, const char *word)
{
    return text.bytes == strlen(word) && strncasecmp(text.at, word, text.bytes) == 0;
}

/* Steps over the first byte if it is one of these. */
static bool skip_one_of(struct hr_span *text, const char *bytes)
{
    if (text->bytes == 0 || text->at[0] == '\0' || strchr(bytes, text->at[0]) == NULL) {
        return false;
    }
    text->at++;
    text->bytes--;
    return true;
}

bool hr_yaml11_bool(struct hr_span text, bool *ret_value)
{
    static const char *const words[] = {"false", "true", "no", "yes", "off", "on", "n", "y"};
    for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++) {
        if (is_word(text, words[i])) {
            *ret_value = i % 2 == 1;
            return true;
        }
    }
    return false;
}

static unsigned take_base(struct hr_span *text)
{
    if (text->bytes < 2 || !skip_one_of(text, "0")) {
        return 10;
    }
    if (skip_one_of(text, "xX")) {
        return 16;
    }
    if (skip_one_of(text, "bB")) {
        return 2;
    }
    (void)skip_one_of(text, "oO");
    return 8;
}

/* 16 or more: it is no digit. */
static unsigned digit_of(char byte)
{
    if (byte >= '0' && byte <= '9') {
        return (unsigned)(byte - '0');
    }
    unsigned letter = (unsigned char)byte | 0x20U;
    return letter >= 'a' ? letter - 'a' + 10 : 16;
}

bool hr_yaml11_uint32(struct hr_span text, uint32_t *ret_value)
{
    (void)skip_one_of(&text, "+");
    unsigned base = take_base(&text);
    uint64_t value = 0;
    bool has_digit = false;
    for (size_t i = 0; i < text.bytes; i++) {
        if (text.at[i] == '_') {
            continue;
        }
        unsigned digit = digit_of(text.at[i]);
        value = value * base + digit;
        if (digit >= base || value > UINT32_MAX) {
            return false;
        }
        has_digit = true;
    }
    if (has_digit) {
        *ret_value = (uint32_t)value;
    }
    return has_digit;
}

static bool skip_digits(struct hr_span *text)
{
    bool has_digit = skip_one_of(text, "0123456789");
    while (has_digit && skip_one_of(text, "0123456789_")) {
    }
    return has_digit;
}

bool hr_yaml11_is_float(struct hr_span text)
{
    (void)skip_one_of(&text, "+-");
    if (is_word(text, ".inf") || is_word(text, ".nan")) {
        return true;
    }
    bool has_digit = skip_digits(&text);
    bool has_point = skip_one_of(&text, ".");
    has_digit = skip_digits(&text) || has_digit;
    if (!skip_one_of(&text, "eE")) {
        return has_digit && has_point && text.bytes == 0;
    }
    (void)skip_one_of(&text, "+-");
    return has_digit && skip_digits(&text) && text.bytes == 0;
}
