/* Feeds arbitrary bytes to what a search of the decision log reads: as a query, as a line of a file, as a relayed
 * message, and as the value of an attribute, which must then be found in the entry that is written for it. */
#include <stdlib.h>

#include "cli/audit/audit.h"
#include "node/audit/entry.h"
#include "node/audit/query.h"
#include "node/daemon/daemon.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static const struct hr_query_context context = {.now = {INT64_C(1700000000) * HR_NS_PER_S}};
static struct hr_query query;

static void require(bool holds)
{
    if (!holds) {
        abort();
    }
}

static void ask_for(struct hr_span value)
{
    static struct hr_audit_request request = {.params = {.attribute_count = 1}};
    struct hr_fault fault;
    request.params.attributes[0] = (struct hr_attribute){HR_SPAN("a"), value};
    require(hr_query_read(hr_audit_request_pack(&request, &(struct hr_audit_source){0}), &context, &query, &fault));
}

static void find_own_entry(struct hr_span value, bool is_safe)
{
    static char line[HR_ENTRY_BYTES_MAX];
    static struct hr_decision decision;
    const struct hr_safe_attributes safe = {is_safe, {"a"}};
    struct hr_entry_author author = {.node = HR_SPAN("n"), .region = HR_SPAN("r"), .safe = &safe};
    const struct hr_attribute attribute = {HR_SPAN("a"), value};
    const struct hr_observation observation = {
        .decision = &decision, .attributes = &attribute, .attribute_count = 1, .now = {.wall = context.now}};
    struct hr_packer out = {.at = line, .room = sizeof(line)};
    hr_policy_version_update(&author.policy, &author.key, &(struct hr_limit_set){0}, 0);
    hr_entry_decision(&author, &observation, &out);
    require(hr_packer_fits(&out) && memchr(line, '\n', out.wanted) == line + out.wanted - 1);
    ask_for(value);
    require(hr_query_matches(&query, (struct hr_span){line, out.wanted - 1}));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    static FILE *nowhere;
    struct hr_span text = {bytes == 0 ? "" : (const char *)data, bytes};
    struct hr_fault fault;
    if (nowhere == NULL) {
        nowhere = fopen("/dev/null", "we");
    }
    require(hr_query_read(text, &context, &query, &fault) || fault.code == HR_CODE_INVALID_ARGUMENT);
    struct hr_relay_message message;
    require(!hr_relay_read(text, &message) || message.payload.at + message.payload.bytes == text.at + text.bytes);
    ask_for(HR_SPAN("v"));
    (void)hr_query_matches(&query, text);
    hr_audit_print(nowhere, text, NULL);
    if (hr_attribute_value_is_valid(text)) {
        find_own_entry(text, true);
        find_own_entry(text, false);
    }
    return 0;
}
