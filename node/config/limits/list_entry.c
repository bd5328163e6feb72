#include "node/config/limits/list_entry.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "limiter/policy/fold.h"
#include "node/config/limits/limits_reader.h"

/* --- spellings of networks --- */

static bool ends_with_any(struct hr_span text, const char *marks)
{
    return text.bytes > 0 && text.at[text.bytes - 1] != '\0' && strchr(marks, text.at[text.bytes - 1]) != NULL;
}

static bool begins_with(struct hr_span text, const char *prefix)
{
    return text.bytes >= strlen(prefix) && strncasecmp(text.at, prefix, strlen(prefix)) == 0;
}

/* nginx's `allow` is not taken off: beside lines of `deny`, it would turn an exception into an entry. */
static struct hr_span unwrap(struct hr_span text)
{
    text = hr_trim(text);
    text.bytes -= ends_with_any(text, ",;");
    if (begins_with(text, "deny ") || begins_with(text, "deny\t")) {
        text = (struct hr_span){text.at + strlen("deny"), text.bytes - strlen("deny")};
    }
    text = hr_trim(text);
    bool is_quoted = text.bytes >= 2 && ends_with_any(text, "\"'") && text.at[0] == text.at[text.bytes - 1];
    return is_quoted ? (struct hr_span){text.at + 1, text.bytes - 2} : text;
}

/* "203.0.113.*", "10.*.*.*" or "10.*". */
static bool parse_wildcards(struct hr_span text, struct hr_cidr *ret_network)
{
    char network[HR_NETWORK_TEXT_BYTES];
    unsigned parts = 1, wildcards = 0;
    for (; text.bytes > 2 && memcmp(text.at + text.bytes - 2, ".*", 2) == 0; text.bytes -= 2) {
        wildcards++;
    }
    for (size_t i = 0; i < text.bytes; i++) {
        parts += text.at[i] == '.';
    }
    if (wildcards == 0 || parts + wildcards > 4 || text.bytes > strlen("255.255.255")) {
        return false;
    }
    (void)snprintf(network, sizeof(network), "%.*s%.*s/%u", (int)text.bytes, text.at, (int)(2 * (4 - parts)), ".0.0.0",
                   8 * parts);
    return hr_cidr_parse(hr_span_of(network), ret_network) == HR_OK;
}

static bool parse_network(struct hr_span text, struct hr_cidr *ret_network)
{
    text = unwrap(text);
    return hr_ip_parse_endpoint(text, ret_network) || hr_cidr_parse(text, ret_network) == HR_OK ||
           parse_wildcards(text, ret_network);
}

bool hr_list_entry_is_network(struct hr_span text)
{
    struct hr_cidr network;
    return parse_network(text, &network) || hr_cidr_parse(text, &network) == HR_E_RANGE;
}

static enum hr_err parse_entry(struct hr_span text, struct hr_list_entry *ret_entry)
{
    struct hr_cidr network;
    enum hr_err err = hr_list_entry_parse(text, ret_entry);
    if (err == HR_OK && ret_entry->network.family_bytes == 0 && parse_network(text, &network)) {
        ret_entry->network = network;
    }
    return err;
}

static bool has_port(struct hr_span text)
{
    struct hr_cidr address;
    return memchr(text.at, ':', text.bytes) != NULL && !hr_ip_parse(text, &address) &&
           hr_ip_parse_endpoint(text, &address);
}

/* --- texts that were probably meant as something else --- */

/* The text up to the first of these bytes. */
static struct hr_span before_any(struct hr_span text, const char *marks)
{
    size_t bytes = 0;
    while (bytes < text.bytes && strchr(marks, text.at[bytes]) == NULL) {
        bytes++;
    }
    return (struct hr_span){text.at, bytes};
}

/* True if the text is an address followed by more, such as "10.0.0.0/33", "192.0.2.1, 192.0.2.2" or a range. */
static bool begins_with_address(struct hr_span text)
{
    struct hr_cidr address;
    struct hr_span head = before_any(text, "/ \t,;-");
    if (head.bytes == text.bytes || !hr_ip_parse(head, &address)) {
        return false;
    }
    struct hr_span rest = {text.at + head.bytes + 1, text.bytes - head.bytes - 1};
    return text.at[head.bytes] == '/'   ? rest.bytes == 0 || (rest.at[0] >= '0' && rest.at[0] <= '9')
           : text.at[head.bytes] == '-' ? hr_ip_parse(rest, &address)
                                        : true;
}

/* True if some run of digits and dots, or of hexadecimal digits and colons, is an address. */
static bool contains_address(struct hr_span text)
{
    struct hr_cidr address;
    for (size_t at = 0, end = 0; at < text.bytes; at = ++end) {
        while (end < text.bytes &&
               (isxdigit((unsigned char)text.at[end]) || text.at[end] == '.' || text.at[end] == ':')) {
            end++;
        }
        if (end - at > strlen("::") && hr_ip_parse_endpoint((struct hr_span){text.at + at, end - at}, &address)) {
            return true;
        }
    }
    return false;
}

/* --- entries --- */

bool hr_list_entry_read(struct hr_span text, struct hr_list_entry *ret_entry, struct hr_problem *ret_problem)
{
    enum hr_err err = parse_entry(text, ret_entry);
    if (err == HR_E_RANGE) {
        hr_limits_describe_host_bits(text, ret_problem);
        return false;
    }
    if (err != HR_OK) {
        hr_problem_what(ret_problem, "an entry of a list must be 1 to %d bytes of UTF-8 without NUL",
                        HR_ATTRIBUTE_VALUE_BYTES_MAX);
        return false;
    }
    if (ret_entry->network.family_bytes == 0 && begins_with_address(text)) {
        hr_problem_what(ret_problem, "\"%.*s\" must be one address or one network, as 192.0.2.1 or 10.0.0.0/8",
                        hr_doc_shown(text), text.at);
        return false;
    }
    return true;
}

bool hr_list_entry_measure(struct hr_span text, struct hr_list_size *size, struct hr_list_report *report,
                           struct hr_problem *ret_problem)
{
    struct hr_list_entry entry;
    if (size->entry_count >= HR_LIST_ENTRIES_MAX) {
        hr_problem_what(ret_problem, "a list has at most %d entries", HR_LIST_ENTRIES_MAX);
        return false;
    }
    if (!hr_list_entry_read(text, &entry, ret_problem)) {
        return false;
    }
    hr_list_measure(size, &entry);
    if (has_port(text)) {
        hr_list_measure(size, &(struct hr_list_entry){.text = text});
    }
    bool is_text = entry.network.family_bytes == 0;
    report->addresses += !is_text;
    report->texts += is_text;
    report->misread += is_text && contains_address(text);
    report->has_html |= begins_with(text, "<!doctype") || begins_with(text, "<html") || begins_with(text, "<?xml");
    return true;
}

void hr_list_entry_add(struct hr_span text, struct hr_list *list)
{
    struct hr_list_entry entry;
    if (parse_entry(text, &entry) != HR_OK) {
        return;
    }
    hr_list_add(list, &entry);
    if (has_port(text)) {
        hr_list_add(list, &(struct hr_list_entry){.text = text});
    }
}
