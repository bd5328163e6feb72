#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/minmax.h"
#include "cli/client/client.h"
#include "cli/replay/replay.h"
#include "node/text/time_text.h"
#include "node/text/value_text.h"
#include "rpc/api/hex.h"

#define GREEN "\033[32m"
#define RED "\033[31m"
#define YELLOW "\033[33m"
#define PLAIN "\033[0m"

#define NUMBER_BYTES 21 /* 2^64 - 1 and a NUL */

bool hr_colour_is_wanted(FILE *out)
{
    const char *no_colour = getenv("NO_COLOR"), *terminal = getenv("TERM");
    if ((no_colour != NULL && no_colour[0] != '\0') || terminal == NULL || strcmp(terminal, "dumb") == 0) {
        return false;
    }
    return isatty(fileno(out)) == 1;
}

/* For people */

static void print_painted(FILE *out, bool colour, const char *paint, const char *text)
{
    (void)fprintf(out, "%s%s%s", colour ? paint : "", text, colour ? PLAIN : "");
}

static bool has_reason(const struct hr_response_decision *decision, enum hr_reason reason)
{
    return hr_span_equal(decision->reason, hr_span_of(hr_reason_name(reason)));
}

static void print_decider(FILE *out, const struct hr_response_decision *decision)
{
    if (decision->decided_by.bytes > 0) {
        (void)fputs(has_reason(decision, HR_REASON_RULE) ? " by rule " : " by ", out);
        hr_text_print(out, decision->decided_by);
    }
}

static const char *why_never(const struct hr_response_decision *decision)
{
    for (uint32_t i = 0; i < decision->row_count; i++) {
        const struct hr_response_row *row = &decision->rows[i];
        if (row->mode == HR_ENFORCE && row->retry_after_ms == HR_NEVER_MS && row->reset_after_ms == HR_NEVER_MS) {
            return ", do not retry: too little is left of a quota per lifetime";
        }
    }
    return ", do not retry: the cost exceeds the whole limit";
}

static void print_denial(FILE *out, const struct hr_response_decision *decision)
{
    char retry[HR_WAIT_TEXT_BYTES];
    if (has_reason(decision, HR_REASON_BLOCK)) {
        (void)fputs(", which blocks this key", out);
    } else if (has_reason(decision, HR_REASON_CHALLENGE)) {
        (void)fputs(", which asks for a challenge", out);
    }
    if (decision->retry_after_ms == HR_NEVER_MS) {
        (void)fputs(decision->reason.bytes > 0 ? "" : why_never(decision), out);
    } else {
        hr_wait_text(decision->retry_after_ms, retry);
        (void)fprintf(out, ", retry after %s", retry);
    }
}

static void print_verdict(FILE *out, const struct hr_response_decision *decision, const struct hr_decision_look *look)
{
    if (!decision->allowed) {
        print_painted(out, look->colour, RED, look->peek ? "would be denied" : "denied");
        print_decider(out, decision);
        print_denial(out, decision);
    } else {
        print_painted(out, look->colour, GREEN, look->peek ? "would be allowed" : "allowed");
        print_decider(out, decision);
    }
    if (decision->action == HR_DELAY) {
        char delay[HR_WAIT_TEXT_BYTES];
        hr_wait_text(decision->delay_ms, delay);
        (void)fprintf(out, " after a delay of %s", delay);
    }
    if (decision->warning) {
        print_painted(out, look->colour, YELLOW, ", with a warning: a limit is nearly spent");
    }
    if (decision->warning_percent > 0) {
        (void)fprintf(out, " (%" PRIu64 "%%)", decision->warning_percent);
    }
    (void)fputc('\n', out);
}

/* The widest of each column. */
struct widths {
    int name, remaining, limit, retry, reset;
};

static int number_width(uint64_t number)
{
    char text[NUMBER_BYTES];
    return snprintf(text, sizeof(text), "%" PRIu64, number);
}

static int wait_width(int64_t wait_ms)
{
    char text[HR_WAIT_TEXT_BYTES];
    hr_wait_text(wait_ms, text);
    return (int)strlen(text);
}

static struct widths measure(const struct hr_response_decision *decision)
{
    struct widths widths = {sizeof("limit") - 1, sizeof("remaining") - 1, sizeof("of") - 1, sizeof("retry") - 1,
                            sizeof("reset") - 1};
    for (uint32_t i = 0; i < decision->row_count; i++) {
        const struct hr_response_row *row = &decision->rows[i];
        widths.name = hr_max(widths.name, (int)hr_min(row->name.bytes, HR_LIMIT_NAME_BYTES_MAX));
        widths.remaining = hr_max(widths.remaining, number_width(row->remaining));
        widths.limit = hr_max(widths.limit, number_width(row->limit));
        widths.retry = hr_max(widths.retry, wait_width(row->retry_after_ms));
        widths.reset = hr_max(widths.reset, wait_width(row->reset_after_ms));
    }
    return widths;
}

/* True if only loose caps deny, for usage that they presume. */
static bool is_presumed(const struct hr_response_decision *decision)
{
    bool is = !decision->allowed && decision->row_count > 0;
    for (uint32_t i = 0; i < decision->row_count; i++) {
        const struct hr_response_row *row = &decision->rows[i];
        is &= row->allowed || (row->wants_share && !row->is_shared) || row->mode == HR_SHADOW;
    }
    return is;
}

/* What only some rows have. */
static void print_notes(FILE *out, const struct hr_response_row *row)
{
    if (row->mode == HR_SHADOW) {
        (void)fputs("  shadow", out);
    }
    if (row->wants_share) {
        (void)fputs("  this region's share is spent", out);
    } else if (row->is_shared) {
        (void)fprintf(out, "  %" PRIu64 " in this region", row->region_remaining);
    }
    if (row->has_lease) {
        char digits[HR_LEASE_TEXT_BYTES];
        hr_hex_write(row->lease, digits);
        (void)fprintf(out, "  lease %.*s", HR_LEASE_TEXT_BYTES, digits);
    }
}

static void print_row(FILE *out, const struct hr_response_row *row, const struct widths *widths, bool colour)
{
    char retry[HR_WAIT_TEXT_BYTES], reset[HR_WAIT_TEXT_BYTES];
    hr_wait_text(row->retry_after_ms, retry);
    hr_wait_text(row->reset_after_ms, reset);
    (void)fputs("  ", out);
    hr_text_print(out, row->name);
    (void)fprintf(out, "%*s  ", row->name.bytes < (size_t)widths->name ? widths->name - (int)row->name.bytes : 0, "");
    print_painted(out, colour,
                  row->allowed             ? GREEN
                  : row->mode == HR_SHADOW ? YELLOW
                                           : RED,
                  row->allowed ? "allows" : "denies");
    (void)fprintf(out, "  %*" PRIu64 "  %*" PRIu64 "  %*s  %*s", widths->remaining, row->remaining, widths->limit,
                  row->limit, widths->retry, row->allowed ? "-" : retry, widths->reset, reset);
    print_notes(out, row);
    (void)fputc('\n', out);
}

static void print_rows(FILE *out, const struct hr_response_decision *decision, bool colour)
{
    const struct widths widths = measure(decision);
    if (decision->row_count == 0) {
        (void)fputs(has_reason(decision, HR_REASON_RULE) ? "" : "  no limit applies to this request\n", out);
        return;
    }
    (void)fprintf(out, "  %-*s          %*s  %*s  %*s  %*s\n", widths.name, "limit", widths.remaining, "remaining",
                  widths.limit, "of", widths.retry, "retry", widths.reset, "reset");
    for (uint32_t i = 0; i < decision->row_count; i++) {
        print_row(out, &decision->rows[i], &widths, colour);
    }
}

void hr_decision_print(FILE *out, const struct hr_response_decision *decision, const struct hr_decision_look *look)
{
    print_verdict(out, decision, look);
    print_rows(out, decision, look->colour);
    (void)fputs("answered by ", out);
    hr_text_print(out, decision->node);
    (void)fputs(" in ", out);
    hr_text_print(out, decision->region);
    if (decision->degraded) {
        (void)fputs(is_presumed(decision) ? ", degraded: another region was unreachable"
                                          : ", degraded: a counter's owner was unreachable",
                    out);
    }
    (void)fputc('\n', out);
}

/* For scripts */

bool hr_decision_print_json(FILE *out, const struct hr_response_decision *decision)
{
    struct hr_packer measured = {0};
    hr_answer_checked(decision, &measured);
    struct hr_packer line = {.at = malloc(measured.wanted), .room = measured.wanted};
    if (line.at == NULL) {
        return false;
    }
    hr_answer_checked(decision, &line);
    (void)fwrite(line.at, 1, line.wanted, out);
    free(line.at);
    return true;
}
