/* Conditions: the `when` of a limit, rule, signal, cost or override. */
#include <arpa/inet.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "limiter/policy/amount_text.h"
#include "limiter/policy/decimal.h"
#include "limiter/policy/fold.h"
#include "limiter/policy/path_key.h"
#include "node/config/limits/limits_reader.h"
#include "node/text/attribute_text.h"

enum { CIDR, NOT, IN, ABOVE, AT_LEAST, BELOW, AT_MOST, OPERATORS };

/* What the policy says of the attribute that a condition is about. Each may be NULL. */
struct subject {
    const struct hr_declared_attribute *declared;
    const struct hr_signal *signal;
    struct hr_span name;
};

/* A value with every {not: ...} around it taken off. */
struct operand {
    hr_doc_node node;
    bool negated;
    hr_doc_node operators[OPERATORS]; /* if it is a map */
};

void hr_limits_describe_host_bits(struct hr_span text, struct hr_problem *ret_problem)
{
    uint8_t address[16];
    char copy[INET6_ADDRSTRLEN + 4], network[INET6_ADDRSTRLEN] = "?"; /* hr_cidr_parse has bounded the text */
    memcpy(copy, text.at, text.bytes);
    copy[text.bytes] = '\0';
    char *slash = strchr(copy, '/');
    *slash = '\0';
    int family = strchr(copy, ':') == NULL ? AF_INET : AF_INET6;
    unsigned bits = (unsigned)strtoul(slash + 1, NULL, 10);
    (void)inet_pton(family, copy, address); /* it was one a moment ago */
    for (unsigned bit = bits; bit < (family == AF_INET ? 32U : 128U); bit++) {
        address[bit / 8] &= (uint8_t)~(0x80U >> bit % 8);
    }
    (void)inet_ntop(family, address, network, sizeof(network));
    hr_problem_what(ret_problem, "\"%s/%u\" has host bits set; the network is %s/%u", copy, bits, network, bits);
}

static bool read_cidr(struct hr_limits_reader *r, hr_doc_node node, struct hr_pattern *pattern)
{
    pattern->kind = HR_MATCH_CIDR;
    if (!hr_doc_scalar(r->doc, node, "cidr", &pattern->text, r->problem)) {
        return false;
    }
    enum hr_err err = hr_cidr_parse(pattern->text, &pattern->cidr);
    if (err == HR_E_RANGE) {
        hr_limits_describe_host_bits(pattern->text, r->problem);
        hr_doc_where(r->doc, node, r->problem);
        return false;
    }
    return err == HR_OK ||
           hr_limits_fault(r, node, "cidr must be a network, as 10.0.0.0/8 or 2001:db8::/32, not \"%.*s\"",
                           hr_doc_shown(pattern->text), pattern->text.at);
}

static bool read_in(struct hr_limits_reader *r, hr_doc_node node, struct subject subject, struct hr_pattern *pattern)
{
    if (hr_doc_kind(r->doc, node) == HR_DOC_LIST) {
        return hr_limits_fault(r, node, "in takes the name of one of the lists; for these values write [a, b] alone");
    }
    if (!hr_doc_scalar(r->doc, node, "in", &pattern->text, r->problem)) {
        return false;
    }
    pattern->kind = HR_MATCH_LIST;
    pattern->ignores_case = subject.declared != NULL && subject.declared->fold_case;
    pattern->ignores_space = subject.declared != NULL && subject.declared->trim;
    pattern->list = hr_policy_list(r->policy, pattern->text);
    return pattern->list != NULL || hr_limits_fault(r, node, "there is no list \"%.*s\" under lists",
                                                    hr_doc_shown(pattern->text), pattern->text.at);
}

/* A decimal, or an amount such as 10k. */
static bool read_bound(struct hr_limits_reader *r, hr_doc_node node, const char *what, struct hr_span *ret_bound)
{
    const struct hr_amount_words words = {what, "a number, as 80, 0.5 or 10k", "at most 2^53 - 1"};
    char digits[HR_NUMBER_TEXT_BYTES];
    uint64_t amount;
    if (node == 0 || !hr_doc_scalar(r->doc, node, what, ret_bound, r->problem)) {
        return node == 0;
    }
    if (ret_bound->bytes < HR_NUMBER_TEXT_BYTES && hr_decimal_is_valid(*ret_bound)) {
        return true;
    }
    enum hr_err err = hr_amount_parse_or_zero(*ret_bound, &amount);
    if (err != HR_OK) {
        return hr_limits_fault_of_amount(r, node, err, &words);
    }
    (void)snprintf(digits, sizeof(digits), "%" PRIu64, amount);
    return hr_limits_keep_text(r, node, hr_span_of(digits), ret_bound);
}

static bool read_range(struct hr_limits_reader *r, const struct operand *operand, struct hr_pattern *pattern)
{
    const hr_doc_node *given = operand->operators;
    struct hr_number_range *range = hr_limits_take(r, operand->node, 1, sizeof(*range));
    if (range == NULL) {
        return false;
    }
    if ((given[ABOVE] != 0 && given[AT_LEAST] != 0) || (given[BELOW] != 0 && given[AT_MOST] != 0)) {
        return hr_limits_fault(r, operand->node, "a range has one lower bound and one upper bound at most");
    }
    pattern->kind = HR_MATCH_RANGE;
    pattern->text = HR_SPAN("");
    pattern->range = range;
    range->includes_low = given[AT_LEAST] != 0;
    range->includes_high = given[AT_MOST] != 0;
    return read_bound(r, given[ABOVE], "above", &range->low) &&
           read_bound(r, given[AT_LEAST], "at_least", &range->low) &&
           read_bound(r, given[BELOW], "below", &range->high) && read_bound(r, given[AT_MOST], "at_most", &range->high);
}

static bool can_match_integer(struct hr_span text)
{
    if (memchr(text.at, '*', text.bytes) == NULL) {
        return hr_decimal_is_integer(text);
    }
    bool can = true;
    for (size_t i = 0; i < text.bytes; i++) {
        can &= strchr("*-0123456789", text.at[i]) != NULL;
    }
    return can;
}

/* A text is compared with the normalized attribute, so it is normalized in the same way. */
static bool normalize(struct hr_limits_reader *r, hr_doc_node node, const struct hr_declared_attribute *declared,
                      struct hr_span *text)
{
    char buffer[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    struct hr_cidr address;
    struct hr_span normal = declared->trim || declared->is_ip ? hr_trim(*text) : *text;
    if (declared->is_ip && hr_ip_parse_endpoint(normal, &address)) {
        normal = hr_cidr_text(&address, buffer);
    } else if (declared->match.bytes > 0) {
        normal = hr_path_key_normal(normal, declared->fold_case, buffer);
    } else if (declared->is_integer) {
        normal = hr_decimal_plain(hr_trim(normal), buffer);
    } else if (declared->fold_case) {
        normal = hr_fold_case(normal, buffer);
    }
    if (declared->is_integer && !can_match_integer(normal)) {
        return hr_limits_fault(r, node, "%.*s has \"type: integer\", so it is never \"%.*s\"",
                               hr_doc_shown(declared->name), declared->name.at, hr_doc_shown(*text), text->at);
    }
    return hr_span_equal(normal, *text) || hr_limits_keep_text(r, node, normal, text);
}

static bool read_text(struct hr_limits_reader *r, hr_doc_node node, struct subject subject, struct hr_pattern *pattern)
{
    struct hr_span text = hr_doc_text(r->doc, node);
    if (hr_doc_is_null(r->doc, node)) {
        return hr_limits_fault(r, node, "empty condition: a value must be given, \"\" for an empty one");
    }
    char room[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    pattern->kind = memchr(text.at, '*', text.bytes) == NULL ? HR_MATCH_EXACT : HR_MATCH_GLOB;
    if (pattern->kind == HR_MATCH_EXACT && text.bytes > HR_ATTRIBUTE_VALUE_BYTES_MAX &&
        !hr_limits_keep_text(r, node, hr_attribute_shorten(subject.name, text, room), &text)) {
        return false;
    }
    if (!hr_attribute_value_is_valid(text)) {
        return hr_limits_fault(r, node, "a value must be at most %d bytes of UTF-8 without NUL",
                               HR_ATTRIBUTE_VALUE_BYTES_MAX);
    }
    pattern->text = text;
    pattern->is_unquoted = hr_doc_is_plain(r->doc, node);
    return subject.declared == NULL || normalize(r, node, subject.declared, &pattern->text);
}

static bool read_breaker_state(struct hr_limits_reader *r, hr_doc_node node, struct hr_pattern *pattern)
{
    static const char *const states[] = {"closed", "open", "half_open"};
    static const struct hr_doc_keys words = {"the state of a breaker", HR_COUNT_OF(states), states};
    uint32_t state = 0;
    if (!hr_limits_read_word(r, node, &words, &state)) {
        return false;
    }
    pattern->kind = HR_MATCH_EXACT;
    pattern->text = hr_span_of(states[state]);
    return true;
}

/* A gauge equals a number however that is spelt, which makes it a range. */
static bool read_gauge_value(struct hr_limits_reader *r, hr_doc_node node, struct hr_pattern *pattern)
{
    const struct operand range = {.node = node, .operators = {[AT_LEAST] = node, [AT_MOST] = node}};
    struct hr_span number;
    if (hr_span_equal(hr_doc_text(r->doc, node), HR_SPAN("*"))) {
        return read_text(r, node, (struct subject){0}, pattern);
    }
    return read_bound(r, node, "the value of a gauge", &number) && read_range(r, &range, pattern);
}

static bool read_operators(struct hr_limits_reader *r, struct operand *operand)
{
    static const char *const names[OPERATORS] = {"cidr", "not", "in", "above", "at_least", "below", "at_most"};
    static const struct hr_doc_keys keys = {"a condition", OPERATORS, names};
    const hr_doc_node *given = operand->operators;
    uint32_t count = hr_doc_count(r->doc, operand->node);
    if (!hr_doc_fields(r->doc, operand->node, &keys, operand->operators, r->problem)) {
        return false;
    }
    if (count == 0) {
        return hr_limits_fault(r, operand->node, "empty condition: a value or an operator must be given");
    }
    return count == 1 || (given[CIDR] == 0 && given[NOT] == 0 && given[IN] == 0) ||
           hr_limits_fault(r, operand->node,
                           "cidr, in and not stand alone; write {not: {cidr: ...}}, or a list of alternatives");
}

/* Two {not: ...} cancel out. */
static bool peel(struct hr_limits_reader *r, hr_doc_node node, struct operand *ret_operand)
{
    *ret_operand = (struct operand){.node = node};
    while (hr_doc_kind(r->doc, ret_operand->node) == HR_DOC_MAP) {
        if (!read_operators(r, ret_operand)) {
            return false;
        }
        if (ret_operand->operators[NOT] == 0) {
            return true;
        }
        ret_operand->negated = !ret_operand->negated;
        ret_operand->node = ret_operand->operators[NOT];
    }
    return true;
}

static bool read_pattern(struct hr_limits_reader *r, const struct operand *operand, struct subject subject,
                         struct hr_pattern *pattern)
{
    enum hr_doc_kind kind = hr_doc_kind(r->doc, operand->node);
    if (kind == HR_DOC_LIST) {
        return hr_limits_fault(r, operand->node, "a list inside a list of a condition");
    }
    if (subject.signal != NULL && subject.signal->kind == HR_SIGNAL_BREAKER) {
        return kind == HR_DOC_SCALAR ? read_breaker_state(r, operand->node, pattern)
                                     : hr_limits_fault(r, operand->node, "a breaker is closed, open or half_open");
    }
    if (kind == HR_DOC_SCALAR) {
        return subject.signal != NULL ? read_gauge_value(r, operand->node, pattern)
                                      : read_text(r, operand->node, subject, pattern);
    }
    return operand->operators[CIDR] != 0 ? read_cidr(r, operand->operators[CIDR], pattern)
           : operand->operators[IN] != 0 ? read_in(r, operand->operators[IN], subject, pattern)
                                         : read_range(r, operand, pattern);
}

static bool read_alternatives(struct hr_limits_reader *r, hr_doc_node list, struct subject subject,
                              struct hr_pattern *patterns)
{
    for (hr_doc_node item = hr_doc_first(r->doc, list); item != 0; item = hr_doc_next(r->doc, item), patterns++) {
        struct operand operand;
        if (!peel(r, item, &operand) || !read_pattern(r, &operand, subject, patterns)) {
            return false;
        }
        patterns->negated = operand.negated;
    }
    return true;
}

static bool read_condition(struct hr_limits_reader *r, hr_doc_node node, struct hr_condition *condition)
{
    const struct subject subject = {hr_policy_attribute(r->policy, condition->attribute),
                                    hr_policy_signal(r->policy, hr_signal_name_in(condition->attribute)),
                                    condition->attribute};
    struct operand operand;
    if (!peel(r, node, &operand)) {
        return false;
    }
    bool is_list = hr_doc_kind(r->doc, operand.node) == HR_DOC_LIST;
    uint32_t count = is_list ? hr_doc_count(r->doc, operand.node) : 1;
    if (count == 0) {
        return hr_limits_fault(r, operand.node, "empty condition: the list is empty");
    }
    if (count > HR_PATTERNS_MAX) {
        return hr_limits_fault(r, operand.node, "a condition's list has at most %d entries, not %u", HR_PATTERNS_MAX,
                               count);
    }
    struct hr_pattern *patterns = hr_limits_take(r, node, count, sizeof(*patterns));
    condition->negated = operand.negated;
    condition->pattern_count = count;
    condition->patterns = patterns;
    return patterns != NULL && (is_list ? read_alternatives(r, operand.node, subject, patterns)
                                        : read_pattern(r, &operand, subject, patterns));
}

bool hr_limits_read_when(struct hr_limits_reader *r, hr_doc_node node, const char *what, struct hr_when *ret_when)
{
    if (node == 0 || !hr_limits_expect_entries(r, node, HR_DOC_MAP, what, HR_CONDITIONS_MAX)) {
        return node == 0;
    }
    struct hr_condition *conditions = hr_limits_take(r, node, hr_doc_count(r->doc, node), sizeof(*conditions));
    if (conditions == NULL) {
        return false;
    }
    *ret_when = (struct hr_when){conditions, hr_doc_count(r->doc, node)};
    for (hr_doc_node key = hr_doc_first(r->doc, node); key != 0; key = hr_doc_next(r->doc, key), conditions++) {
        if (!hr_limits_read_attribute(r, key, &conditions->attribute) || !hr_limits_expect_first(r, node, key) ||
            !read_condition(r, hr_doc_value(r->doc, key), conditions)) {
            return false;
        }
    }
    return true;
}
