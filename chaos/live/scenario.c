#include "chaos/live/scenario.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"
#include "chaos/check/customers.h"
#include "chaos/sim/plan/notation.h"
#include "chaos/sim/plan/schedule.h"
#include "node/config/doc/doc_yaml.h"

#define MILLION 1000000

#define COUNT_OF(array) (uint32_t)(sizeof(array) / sizeof((array)[0]))

/* The scenario's own regions that are replaced by others. */
struct renames {
    uint32_t count;
    char from[HR_LOCAL_REGIONS_MAX][HR_CONFIG_NAME_BYTES_MAX + 1],
        to[HR_LOCAL_REGIONS_MAX][HR_CONFIG_NAME_BYTES_MAX + 1];
};

/* What a reader works on. Each read_ function is false with *problem filled in. */
struct reader {
    const struct hr_doc *doc;
    struct hr_scenario *scenario;
    struct hr_problem *problem;
    struct hr_scenario_cluster cluster;
    struct renames *renames;
};

/* A fault's keys: the deeds, in their order, then its times, and the simulator's name for `kill`. */
enum { AT = HR_LIVE_FAULT_COUNT, FOR, EVERY, UNTIL, CRASH, FAULT_KEYS };
static const char *const fault_keys[FAULT_KEYS] = {
    "cut",        "cut-one-way", "mute",  "deaf",  "dead_flow", "bandwidth", "delay", "loss", "starve",
    "flood",      "kill",        "stop",  "pause", "fill",      "slow",      "abort", "move", "stale_dns",
    "silent_dns", "step-wall",   "clock", "at",    "for",       "every",     "until", "crash"};
static const char *const ledgers[] = {"none", "periodic", "reserved"};

const char *hr_deed_name(enum hr_live_fault_kind deed)
{
    return fault_keys[deed];
}

const char *hr_scenario_ledger_name(enum hr_scenario_ledger ledger)
{
    return ledgers[ledger];
}

/* --- single values --- */

/* Where node is 0 the default stays. */
static bool read_text(const struct reader *r, hr_doc_node node, const char *what, size_t room, char *text)
{
    struct hr_span span;
    if (node == 0) {
        return true;
    }
    if (!hr_doc_scalar(r->doc, node, what, &span, r->problem)) {
        return false;
    }
    if (span.bytes == 0 || span.bytes >= room) {
        return hr_doc_fault(r->doc, node, r->problem, "%s must be 1 to %zu bytes", what, room - 1);
    }
    memcpy(text, span.at, span.bytes);
    text[span.bytes] = '\0';
    return true;
}

/* "30s"; "0s" too, which no limits file may say. */
static bool read_time(const struct reader *r, hr_doc_node node, const char *what, hr_ns *ret_ns)
{
    struct hr_span text;
    hr_ns ns = 0;
    if (node == 0) {
        return true;
    }
    if (!hr_doc_scalar(r->doc, node, what, &text, r->problem)) {
        return false;
    }
    if (!hr_notation_duration(text, &ns) || ns < 0 || ns > HR_SCENARIO_LASTS_NS_MAX) {
        return hr_doc_fault(r->doc, node, r->problem, "%s must be a duration such as 500ms or 30s, 1h at most", what);
    }
    *ret_ns = ns;
    return true;
}

/* "5s" or "-5s", in milliseconds. */
static bool read_offset(const struct reader *r, hr_doc_node node, const char *what, int64_t *ret_ms)
{
    struct hr_span text;
    hr_ns ns = 0;
    if (node == 0) {
        return true;
    }
    if (!hr_doc_scalar(r->doc, node, what, &text, r->problem)) {
        return false;
    }
    if (!hr_notation_duration(text, &ns)) {
        return hr_doc_fault(r->doc, node, r->problem, "%s must be a duration such as 5s or -1h", what);
    }
    *ret_ms = ns / HR_NS_PER_MS;
    return true;
}

/* "200ppm" or "-200ppm". */
static bool read_drift(const struct reader *r, hr_doc_node node, int32_t *ret_ppm)
{
    struct hr_span text;
    char number[16], *end = NULL;
    if (node == 0) {
        return true;
    }
    if (!hr_doc_scalar(r->doc, node, "drift", &text, r->problem)) {
        return false;
    }
    size_t used = text.bytes < sizeof(number) ? text.bytes : sizeof(number) - 1;
    memcpy(number, text.at, used);
    number[used] = '\0';
    long ppm = strtol(number, &end, 10);
    bool is_number = (number[0] >= '0' && number[0] <= '9') || (number[0] == '-' && end != number);
    if (!is_number || strcmp(end, "ppm") != 0 || labs(ppm) > HR_SCENARIO_DRIFT_PPM_MAX) {
        return hr_doc_fault(r->doc, node, r->problem, "drift must be a value such as 200ppm or -200ppm, %dppm at most",
                            HR_SCENARIO_DRIFT_PPM_MAX);
    }
    *ret_ppm = (int32_t)ppm;
    return true;
}

static bool read_percent(const struct reader *r, hr_doc_node node, const char *what, uint32_t *ret_ppm)
{
    struct hr_span text;
    if (node == 0) {
        return true;
    }
    if (!hr_doc_scalar(r->doc, node, what, &text, r->problem)) {
        return false;
    }
    return hr_percent_parse(text, ret_ppm) == HR_OK ||
           hr_doc_fault(r->doc, node, r->problem, "%s must be a percentage from 0%% to 100%%", what);
}

/* "600/s": per second alone, for it is a rate of real requests. */
static bool read_rate(const struct reader *r, hr_doc_node node, const char *what, uint64_t *ret_per_second)
{
    struct hr_rate rate;
    struct hr_span text;
    if (node == 0) {
        return true;
    }
    if (!hr_doc_scalar(r->doc, node, what, &text, r->problem)) {
        return false;
    }
    if (hr_rate_parse(text, &rate) != HR_OK || rate.period_ns != (uint64_t)HR_NS_PER_S || rate.amount > 100000) {
        return hr_doc_fault(r->doc, node, r->problem, "%s must be a rate such as 900/s, 100k/s at most", what);
    }
    *ret_per_second = rate.amount;
    return true;
}

static bool read_bandwidth(const struct reader *r, hr_doc_node node, uint64_t *ret_bits_per_s)
{
    struct hr_span text;
    if (node == 0) {
        return true;
    }
    return hr_doc_scalar(r->doc, node, "bandwidth", &text, r->problem) &&
           (hr_local_bandwidth_parse(text, ret_bits_per_s) ||
            hr_doc_fault(r->doc, node, r->problem, "bandwidth must be a value such as 500kbit/s or 2Mbit/s"));
}

/* --- the parts --- */

static bool add_region(const struct reader *r, hr_doc_node node)
{
    struct hr_span name;
    char *regions = r->scenario->regions;
    size_t used = strlen(regions);
    if (!hr_doc_scalar(r->doc, node, "a region", &name, r->problem)) {
        return false;
    }
    if (used + 1 + name.bytes >= sizeof(r->scenario->regions)) {
        return hr_doc_fault(r->doc, node, r->problem, "too many regions");
    }
    (void)snprintf(regions + used, sizeof(r->scenario->regions) - used, "%s%.*s", used > 0 ? "," : "", (int)name.bytes,
                   name.at);
    return true;
}

static bool read_regions(const struct reader *r, hr_doc_node list)
{
    if (list == 0) {
        return true;
    }
    if (hr_doc_kind(r->doc, list) != HR_DOC_LIST) {
        char text[HR_REGION_LIST_BYTES];
        return read_text(r, list, "regions", sizeof(text), text) &&
               (hr_notation_regions(text, r->scenario->regions) ||
                hr_doc_fault(r->doc, list, r->problem, "regions must " HR_REGION_LIST_MUST));
    }
    r->scenario->regions[0] = '\0';
    for (hr_doc_node node = hr_doc_first(r->doc, list); node != 0; node = hr_doc_next(r->doc, node)) {
        if (!add_region(r, node)) {
            return false;
        }
    }
    return true;
}

/* That the regions and nodes are possible, the plan itself is asked. */
static bool read_cluster(const struct reader *r, hr_doc_node map)
{
    static const char *const names[] = {"regions", "nodes", "delay", "loss", "bandwidth"};
    static const struct hr_doc_keys keys = {"cluster", COUNT_OF(names), names};
    static struct hr_local_plan plan;
    hr_doc_node values[COUNT_OF(names)];
    uint64_t nodes = r->scenario->nodes_each;
    hr_ns delay = 0;
    if (!hr_doc_fields(r->doc, map, &keys, values, r->problem) || !read_regions(r, values[0]) ||
        (values[1] != 0 && !hr_doc_number(r->doc, values[1], "nodes", HR_LOCAL_NODES_MAX, &nodes, r->problem)) ||
        !read_time(r, values[2], "delay", &delay) || !read_percent(r, values[3], "loss", &r->scenario->loss_ppm) ||
        !read_bandwidth(r, values[4], &r->scenario->bits_per_s) ||
        !read_text(r, values[2], "delay", sizeof(r->scenario->delay), r->scenario->delay)) {
        return false;
    }
    r->scenario->nodes_each = (uint32_t)nodes;
    if (!hr_local_plan_init(&plan, r->scenario->regions, r->scenario->nodes_each, r->problem)) {
        hr_doc_where(r->doc, map, r->problem);
        return false;
    }
    return true;
}

static bool has_region(const struct hr_local_plan *plan, const char *name)
{
    bool has = false;
    for (uint32_t i = 0; i < plan->region_count; i++) {
        has |= strcmp(plan->regions[i], name) == 0;
    }
    return has;
}

/* Pairs the regions that are only in one of the two, in their order. */
static void find_renames(const struct hr_local_plan *own, const struct hr_local_plan *given, struct renames *renames)
{
    uint32_t gone = 0, added = 0;
    for (uint32_t i = 0; i < HR_LOCAL_REGIONS_MAX; i++) {
        if (i < own->region_count && !has_region(given, own->regions[i])) {
            memcpy(renames->from[gone++], own->regions[i], sizeof(renames->from[0]));
        }
        if (i < given->region_count && !has_region(own, given->regions[i])) {
            memcpy(renames->to[added++], given->regions[i], sizeof(renames->to[0]));
        }
    }
    renames->count = hr_min(gone, added);
}

/* This comes before the faults, which must name places of the new cluster. */
static bool replace_cluster(const struct reader *r)
{
    static struct hr_local_plan own, plan;
    if (!hr_local_plan_init(&own, r->scenario->regions, 1, r->problem)) {
        return false;
    }
    if (r->cluster.regions[0] != '\0') {
        (void)snprintf(r->scenario->regions, sizeof(r->scenario->regions), "%s", r->cluster.regions);
    }
    if (r->cluster.nodes_each > 0) {
        r->scenario->nodes_each = (uint32_t)r->cluster.nodes_each;
    }
    if (!hr_local_plan_init(&plan, r->scenario->regions, r->scenario->nodes_each, r->problem)) {
        return false;
    }
    find_renames(&own, &plan, r->renames);
    return true;
}

static bool read_cap(const struct reader *r, hr_doc_node map)
{
    static const char *const names[] = {"rate", "burst", "reserve"};
    static const struct hr_doc_keys keys = {"cap", COUNT_OF(names), names};
    struct hr_scenario *scenario = r->scenario;
    hr_doc_node values[COUNT_OF(names)];
    if (!hr_doc_fields(r->doc, map, &keys, values, r->problem) ||
        !read_rate(r, values[0], "rate", &scenario->cap_per_second) ||
        !read_percent(r, values[2], "reserve", &scenario->reserve_ppm)) {
        return false;
    }
    scenario->burst = scenario->cap_per_second;
    return values[1] == 0 || hr_doc_number(r->doc, values[1], "burst", 1000000, &scenario->burst, r->problem);
}

static bool read_on_partition(const struct reader *r, hr_doc_node node)
{
    static const char *const names[] = {"share", "observed"};
    static const struct hr_doc_keys words = {"on_partition", COUNT_OF(names), names};
    uint32_t choice = 0;
    if (r->scenario->customers.is_strict) {
        return hr_doc_fault(r->doc, node, r->problem, "on_partition needs cap: loose");
    }
    if (!hr_doc_choice(r->doc, node, &words, &choice, r->problem)) {
        return false;
    }
    r->scenario->customers.is_observed = choice == 1;
    return true;
}

static bool read_customers(const struct reader *r, hr_doc_node map)
{
    static const char *const names[] = {"count", "rate", "burst", "cap", "on_partition"}, *const caps[] = {"loose",
                                                                                                           "strict"};
    static const struct hr_doc_keys keys = {"customers", COUNT_OF(names), names}, kinds = {"cap", COUNT_OF(caps), caps};
    struct hr_scenario_customers *customers = &r->scenario->customers;
    hr_doc_node values[COUNT_OF(names)];
    uint64_t count = 10000;
    uint32_t kind = 0;
    *customers = (struct hr_scenario_customers){.rate_text = "100/m"};
    if (!hr_doc_fields(r->doc, map, &keys, values, r->problem) ||
        (values[0] != 0 && !hr_doc_number(r->doc, values[0], "count", HR_SCENARIO_CUSTOMERS_MAX, &count, r->problem)) ||
        !read_text(r, values[1], "rate", sizeof(customers->rate_text), customers->rate_text) ||
        (values[3] != 0 && !hr_doc_choice(r->doc, values[3], &kinds, &kind, r->problem))) {
        return false;
    }
    if (count < HR_CUSTOMERS_MIN) {
        return hr_doc_fault(r->doc, values[0], r->problem, "count must be %d or more", HR_CUSTOMERS_MIN);
    }
    if (hr_rate_parse(hr_span_of(customers->rate_text), &customers->rate) != HR_OK) {
        return hr_doc_fault(r->doc, values[1], r->problem, "rate must be a rate such as 100/m");
    }
    customers->count = (uint32_t)count;
    customers->is_strict = kind == 1;
    if (values[4] != 0 && !read_on_partition(r, values[4])) {
        return false;
    }
    customers->burst = customers->rate.amount;
    return values[2] == 0 || hr_doc_number(r->doc, values[2], "burst", MILLION, &customers->burst, r->problem);
}

static bool read_ledger(const struct reader *r, hr_doc_node node)
{
    static const struct hr_doc_keys words = {"ledger", COUNT_OF(ledgers), ledgers};
    uint32_t ledger = HR_SCENARIO_LEDGER_NONE;
    bool is_read = node == 0 || hr_doc_choice(r->doc, node, &words, &ledger, r->problem);
    r->scenario->ledger = (enum hr_scenario_ledger)ledger;
    return is_read;
}

static bool read_tolerance(const struct reader *r, hr_doc_node node, const char *what,
                           struct hr_scenario_tolerance *tolerance)
{
    tolerance->is_set = node != 0;
    return read_percent(r, node, what, &tolerance->ppm);
}

static bool read_expect(const struct reader *r, hr_doc_node map)
{
    static const char *const names[] = {"reserve",        "answers", "heals", "wrongly_admitted",
                                        "wrongly_denied", "masked",  "served"};
    static const struct hr_doc_keys keys = {"expect", COUNT_OF(names), names};
    hr_doc_node values[COUNT_OF(names)];
    return hr_doc_fields(r->doc, map, &keys, values, r->problem) &&
           read_percent(r, values[0], "reserve", &r->scenario->reserve_part_ppm) &&
           read_percent(r, values[1], "answers", &r->scenario->answers_ppm) &&
           read_percent(r, values[6], "served", &r->scenario->served_ppm) &&
           read_time(r, values[2], "heals", &r->scenario->heals) &&
           read_tolerance(r, values[3], names[3], &r->scenario->wrongly_admitted) &&
           read_tolerance(r, values[4], names[4], &r->scenario->wrongly_denied) &&
           (values[5] == 0 || hr_doc_bool(r->doc, values[5], names[5], &r->scenario->is_masked, r->problem));
}

/* --- faults --- */

#define NO_REGION UINT32_MAX

/* Its place in the cluster. */
static uint32_t find_region(const struct hr_scenario *scenario, struct hr_span name)
{
    struct hr_span regions = hr_span_of(scenario->regions);
    for (uint32_t place = 0; regions.bytes > 0; place++) {
        const char *comma = memchr(regions.at, ',', regions.bytes);
        size_t bytes = comma == NULL ? regions.bytes : (size_t)(comma - regions.at);
        if (hr_span_equal((struct hr_span){regions.at, bytes}, name)) {
            return place;
        }
        bytes += comma != NULL;
        regions = (struct hr_span){regions.at + bytes, regions.bytes - bytes};
    }
    return NO_REGION;
}

static bool is_region(const struct hr_scenario *scenario, const char *name)
{
    return find_region(scenario, hr_span_of(name)) != NO_REGION;
}

/* "us-1" or "us-owner". */
static bool is_node(const struct hr_scenario *scenario, const char *name)
{
    const char *dash = strrchr(name, '-');
    if (dash == NULL || find_region(scenario, (struct hr_span){name, (size_t)(dash - name)}) == NO_REGION) {
        return false;
    }
    char *end = NULL;
    unsigned long number = strtoul(dash + 1, &end, 10);
    return strcmp(dash, "-owner") == 0 ||
           (dash[1] >= '1' && dash[1] <= '9' && *end == '\0' && number <= scenario->nodes_each);
}

/* Turns `us` or `us-1` into the same place of the region that replaces `us`. */
static void rename_place(const struct reader *r, char place[HR_CONFIG_NAME_BYTES_MAX + 1])
{
    for (uint32_t i = 0; i < r->renames->count && !is_region(r->scenario, place) && !is_node(r->scenario, place); i++) {
        char renamed[HR_CONFIG_NAME_BYTES_MAX + 1];
        size_t bytes = strlen(r->renames->from[i]);
        bool matches = strncmp(place, r->renames->from[i], bytes) == 0 &&
                       (place[bytes] == '\0' || place + bytes == strrchr(place, '-'));
        if (matches &&
            snprintf(renamed, sizeof(renamed), "%s%s", r->renames->to[i], place + bytes) < (int)sizeof(renamed)) {
            memcpy(place, renamed, strlen(renamed) + 1);
        }
    }
}

static bool check_subject(const struct reader *r, hr_doc_node node, struct hr_fault_plan *fault)
{
    hr_ns delay;
    if (fault->deed == HR_LIVE_FAULT_DELAY) {
        return read_time(r, node, "delay", &delay);
    }
    if (fault->deed == HR_LIVE_FAULT_BANDWIDTH) {
        return read_bandwidth(r, node, &fault->bits_per_s);
    }
    if (fault->deed == HR_LIVE_FAULT_LOSS) {
        return read_percent(r, node, "loss", &fault->loss_ppm);
    }
    rename_place(r, fault->subject);
    if (is_region(r->scenario, fault->subject)) {
        return true;
    }
    if (!hr_deed_is_of_node(fault->deed) || !is_node(r->scenario, fault->subject)) {
        return hr_doc_fault(r->doc, node, r->problem, "%s needs %s of the cluster", hr_deed_name(fault->deed),
                            !hr_deed_is_of_node(fault->deed) ? "a region"
                                                             : "a node (such as us-1 or us-owner) or a region");
    }
    if (r->scenario->customers.count > 0 && strcmp(strrchr(fault->subject, '-'), "-owner") == 0) {
        return hr_doc_fault(r->doc, node, r->problem, "with customers every node is an owner: name a node or a region");
    }
    return r->scenario->ledger == HR_SCENARIO_LEDGER_NONE || strcmp(strrchr(fault->subject, '-'), "-owner") != 0 ||
           hr_doc_fault(r->doc, node, r->problem, "with a ledger there are two owners: name a node or a region");
}

static bool read_subject(const struct reader *r, hr_doc_node node, const char *what, struct hr_fault_plan *fault)
{
    return read_text(r, node, what, sizeof(fault->subject), fault->subject) && check_subject(r, node, fault);
}

static bool add_word(struct hr_span word, struct hr_fault_plan *fault)
{
    char *text = fault->subject[0] == '\0' ? fault->subject : fault->argument;
    if (text[0] != '\0' || word.bytes == 0 || word.bytes > HR_CONFIG_NAME_BYTES_MAX || word.at[0] == '\0') {
        return false;
    }
    memcpy(text, word.at, word.bytes);
    text[word.bytes] = '\0';
    return true;
}

/* The last two are the bytes of a no-break space, which text from a web page has. All valid words are ASCII. */
static bool is_separator(char c)
{
    return c == ' ' || c == '\t' || c == ',' || c == '\xc2' || c == '\xa0';
}

static bool add_words(struct hr_span text, struct hr_fault_plan *fault)
{
    size_t begin = 0;
    for (size_t i = 0; i <= text.bytes; i++) {
        if (i < text.bytes && !is_separator(text.at[i])) {
            continue;
        }
        if (i > begin && !add_word((struct hr_span){text.at + begin, i - begin}, fault)) {
            return false;
        }
        begin = i + 1;
    }
    return true;
}

/* Takes a fault's subject and its argument, if any, from `eu us` as in a schedule or from `[eu, us]`. */
static bool take_words(const struct hr_doc *doc, hr_doc_node node, struct hr_fault_plan *fault)
{
    if (hr_doc_kind(doc, node) != HR_DOC_LIST) {
        return add_words(hr_doc_text(doc, node), fault);
    }
    for (hr_doc_node item = hr_doc_first(doc, node); item != 0; item = hr_doc_next(doc, item)) {
        if (!add_word(hr_doc_text(doc, item), fault)) {
            return false;
        }
    }
    return true;
}

static bool read_cut(const struct reader *r, hr_doc_node node, struct hr_fault_plan *fault)
{
    static const enum hr_local_cut cuts[] = {[HR_LIVE_FAULT_CUT] = HR_LOCAL_CUT,
                                             [HR_LIVE_FAULT_ONE_WAY] = HR_LOCAL_MUTE,
                                             [HR_LIVE_FAULT_MUTE] = HR_LOCAL_MUTE,
                                             [HR_LIVE_FAULT_DEAF] = HR_LOCAL_DEAF};
    const char *name = hr_deed_name(fault->deed);
    if (!take_words(r->doc, node, fault)) {
        return hr_doc_fault(r->doc, node, r->problem, "%s takes one region or two, such as `%s: eu us`", name, name);
    }
    rename_place(r, fault->subject);
    rename_place(r, fault->argument);
    bool has_peer = fault->argument[0] != '\0';
    uint32_t region = find_region(r->scenario, hr_span_of(fault->subject));
    uint32_t peer = find_region(r->scenario, hr_span_of(fault->argument));
    if (has_peer && (region == NO_REGION || peer == NO_REGION || region == peer)) {
        return hr_doc_fault(r->doc, node, r->problem, "%s needs two different regions of the cluster, which has %s",
                            name, r->scenario->regions);
    }
    if (region == NO_REGION) {
        return hr_doc_fault(r->doc, node, r->problem, "%s needs a region of the cluster", name);
    }

    for (uint32_t other = 0; other < HR_LOCAL_REGIONS_MAX; other++) {
        if (has_peer ? other == peer : other != region) {
            hr_local_cuts_change(&fault->cuts, region, cuts[fault->deed], other);
        }
    }
    return true;
}

static bool read_step(const struct reader *r, hr_doc_node node, struct hr_fault_plan *fault)
{
    hr_ns step = 0;
    bool is_read = take_words(r->doc, node, fault);
    if (!is_read || !hr_notation_duration(hr_span_of(fault->argument), &step)) {
        return hr_doc_fault(r->doc, node, r->problem,
                            "step-wall takes a region or node, and a duration, such as `step-wall: us -32d`");
    }
    if (llabs(step) > HR_SCENARIO_STEP_DAYS_MAX * HR_S_PER_DAY * HR_NS_PER_S) {
        return hr_doc_fault(r->doc, node, r->problem, "step-wall steps by %dd at most", HR_SCENARIO_STEP_DAYS_MAX);
    }
    fault->wall_ms = step / HR_NS_PER_MS;
    return check_subject(r, node, fault);
}

static bool read_flood(const struct reader *r, hr_doc_node node, struct hr_fault_plan *fault)
{
    bool is_read = take_words(r->doc, node, fault);
    fault->has_many_keys = strcmp(fault->argument, "many-keys") == 0;
    if (!is_read || (fault->argument[0] != '\0' && !fault->has_many_keys)) {
        return hr_doc_fault(r->doc, node, r->problem,
                            "flood takes a region, as in `flood: eu` or `flood: eu many-keys`");
    }
    return check_subject(r, node, fault);
}

static bool read_clock(const struct reader *r, hr_doc_node map, struct hr_fault_plan *fault)
{
    static const char *const names[] = {"node", "steady", "wall", "drift"};
    static const struct hr_doc_keys keys = {"clock", COUNT_OF(names), names};
    hr_doc_node values[COUNT_OF(names)];
    if (!hr_doc_fields(r->doc, map, &keys, values, r->problem)) {
        return false;
    }
    if (values[0] == 0) {
        return hr_doc_fault(r->doc, map, r->problem, "clock needs a node");
    }
    return read_subject(r, values[0], "node", fault) && read_offset(r, values[1], "steady", &fault->steady_ms) &&
           read_offset(r, values[2], "wall", &fault->wall_ms) && read_drift(r, values[3], &fault->drift_ppm);
}

static bool read_slow(const struct reader *r, hr_doc_node map, struct hr_fault_plan *fault)
{
    static const char *const names[] = {"node", "sync"};
    static const struct hr_doc_keys keys = {"slow", COUNT_OF(names), names};
    hr_doc_node values[COUNT_OF(names)];
    if (!hr_doc_fields(r->doc, map, &keys, values, r->problem)) {
        return false;
    }
    if (values[0] == 0 || values[1] == 0) {
        return hr_doc_fault(r->doc, map, r->problem, "slow needs `node` and `sync`, the added delay");
    }
    return read_subject(r, values[0], "node", fault) && read_time(r, values[1], "sync", &fault->sync_delay);
}

/* The one deed among the values: deeds come first in them. */
static bool read_deed(const struct reader *r, hr_doc_node map, const hr_doc_node *values, struct hr_fault_plan *fault)
{
    hr_doc_node node = values[CRASH];
    uint32_t count = node != 0;
    fault->deed = HR_LIVE_FAULT_KILL;
    for (enum hr_live_fault_kind deed = HR_LIVE_FAULT_CUT; deed <= HR_LIVE_FAULT_CLOCK; deed++) {
        if (values[deed] != 0) {
            fault->deed = deed;
            node = values[deed];
        }
        count += values[deed] != 0;
    }
    if (count != 1) {
        return hr_doc_fault(r->doc, map, r->problem,
                            "a fault needs one of cut, cut-one-way, mute, deaf, dead_flow, bandwidth, delay, loss, "
                            "starve, flood, kill, "
                            "stop, pause, fill, slow, abort, move, stale_dns, silent_dns, step-wall and clock");
    }
    if (hr_deed_is_cut(fault->deed)) {
        return read_cut(r, node, fault);
    }
    if (fault->deed == HR_LIVE_FAULT_STEP_WALL) {
        return read_step(r, node, fault);
    }
    if (fault->deed == HR_LIVE_FAULT_FLOOD) {
        return read_flood(r, node, fault);
    }
    if (fault->deed == HR_LIVE_FAULT_CLOCK) {
        return read_clock(r, node, fault);
    }
    return fault->deed == HR_LIVE_FAULT_SLOW ? read_slow(r, node, fault)
                                             : read_subject(r, node, hr_deed_name(fault->deed), fault);
}

static bool check_times(const struct reader *r, hr_doc_node map, const struct hr_fault_plan *fault)
{
    if (fault->every == 0) {
        return fault->until == 0 || hr_doc_fault(r->doc, map, r->problem, "`until` needs `every`");
    }
    if (fault->every < 100 * HR_NS_PER_MS || fault->until <= fault->at) {
        return hr_doc_fault(r->doc, map, r->problem, "`every` must be 100ms or more, and `until` later than `at`");
    }
    return (fault->lasts > 0 && fault->lasts < fault->every) ||
           hr_doc_fault(r->doc, map, r->problem, "a fault that repeats needs `for`, shorter than `every`");
}

/* What befalls nodes, and names a region, befalls each of its nodes. */
static bool add_fault(const struct reader *r, hr_doc_node map, const struct hr_fault_plan *fault)
{
    struct hr_scenario *scenario = r->scenario;
    bool is_of_each = hr_deed_is_of_node(fault->deed) && is_region(scenario, fault->subject);
    uint32_t count = is_of_each ? scenario->nodes_each : 1;
    size_t bytes = strlen(fault->subject);
    if (scenario->fault_count + count > HR_SCENARIO_FAULTS_MAX) {
        return hr_doc_fault(r->doc, map, r->problem, "at most %d faults, counting one for each affected node",
                            HR_SCENARIO_FAULTS_MAX);
    }
    for (uint32_t number = 1; number <= count; number++) {
        struct hr_fault_plan *added = &scenario->faults[scenario->fault_count++];
        *added = *fault;
        added->is_of_region = count == scenario->nodes_each;
        if (is_of_each) { /* the plan has seen to it that such a name fits */
            (void)snprintf(added->subject + bytes, sizeof(added->subject) - bytes, "-%u", number);
        }
    }
    return true;
}

static bool refuse_incidents(const struct reader *r, hr_doc_node map)
{
    if (hr_doc_kind(r->doc, map) != HR_DOC_MAP) {
        return true; /* the reader of its fields reports that */
    }
    for (enum hr_sim_fault_kind strike = HR_BASIC_KINDS; strike < HR_STRIKE_STARVE; strike++) {
        const char *name = hr_strike_forms[strike].name;
        if (hr_doc_find(r->doc, map, hr_span_of(name)) != 0) {
            return hr_doc_fault(r->doc, map, r->problem,
                                "run cannot inject %s: it is only simulated, by headroom-chaos sim --schedule", name);
        }
    }
    return true;
}

static bool read_fault(const struct reader *r, hr_doc_node map)
{
    static const struct hr_doc_keys keys = {"a fault", FAULT_KEYS, fault_keys};
    hr_doc_node values[FAULT_KEYS];
    struct hr_fault_plan fault = {0};
    return refuse_incidents(r, map) && hr_doc_fields(r->doc, map, &keys, values, r->problem) &&
           read_deed(r, map, values, &fault) && read_time(r, values[AT], "at", &fault.at) &&
           read_time(r, values[FOR], "for", &fault.lasts) && read_time(r, values[EVERY], "every", &fault.every) &&
           read_time(r, values[UNTIL], "until", &fault.until) && check_times(r, map, &fault) &&
           add_fault(r, map, &fault);
}

static bool read_faults(const struct reader *r, hr_doc_node list)
{
    if (!hr_doc_expect(r->doc, list, HR_DOC_LIST, "faults", r->problem)) {
        return false;
    }
    for (hr_doc_node node = hr_doc_first(r->doc, list); node != 0; node = hr_doc_next(r->doc, node)) {
        if (!read_fault(r, node)) {
            return false;
        }
    }
    return true;
}

static bool has_flood_by_one_key(const struct hr_scenario *scenario)
{
    for (uint32_t i = 0; i < scenario->fault_count; i++) {
        if (scenario->faults[i].deed == HR_LIVE_FAULT_FLOOD && !scenario->faults[i].has_many_keys) {
            return true;
        }
    }
    return false;
}

static bool read_all(const struct reader *r)
{
    static const char *const names[] = {"name",  "about",  "cluster", "cap",    "load",
                                        "lasts", "ledger", "faults",  "expect", "customers"};
    static const struct hr_doc_keys keys = {"a scenario", COUNT_OF(names), names};
    struct hr_scenario *scenario = r->scenario;
    hr_doc_node values[COUNT_OF(names)], root = hr_doc_root(r->doc);
    if (!hr_doc_fields(r->doc, root, &keys, values, r->problem) ||
        !read_text(r, values[0], "name", sizeof(scenario->name), scenario->name) ||
        !read_text(r, values[1], "about", sizeof(scenario->about), scenario->about) ||
        (values[2] != 0 && !read_cluster(r, values[2])) || !replace_cluster(r) ||
        (values[3] != 0 && !read_cap(r, values[3])) || !read_rate(r, values[4], "load", &scenario->load_per_second) ||
        !read_time(r, values[5], "lasts", &scenario->lasts) || !read_ledger(r, values[6]) ||
        (values[9] != 0 && !read_customers(r, values[9])) || (values[7] != 0 && !read_faults(r, values[7])) ||
        (values[8] != 0 && !read_expect(r, values[8]))) {
        return false;
    }
    if (values[9] != 0 && (values[3] != 0 || scenario->reserve_part_ppm > 0)) {
        return hr_doc_fault(r->doc, values[9], r->problem,
                            "`customers` replaces `cap`: remove `cap` and `expect.reserve`");
    }
    if (scenario->is_masked && scenario->customers.count > HR_SCENARIO_MASKED_CUSTOMERS_MAX) {
        return hr_doc_fault(r->doc, values[9], r->problem, "with `masked`, count must be %d at most",
                            HR_SCENARIO_MASKED_CUSTOMERS_MAX);
    }
    if (scenario->served_ppm > 0 && !has_flood_by_one_key(scenario)) {
        return hr_doc_fault(r->doc, values[8], r->problem, "`served` needs a flood by one key, such as `flood: eu`");
    }
    return scenario->lasts >= HR_NS_PER_S || hr_doc_fault(r->doc, root, r->problem, "lasts must be 1s or more");
}

static const struct hr_scenario defaults = {.name = "own",
                                            .regions = "eu,us,ap",
                                            .nodes_each = 2,
                                            .delay = "80ms",
                                            .cap_per_second = 900,
                                            .burst = 900,
                                            .reserve_ppm = 200000,
                                            .load_per_second = 600,
                                            .lasts = 60 * HR_NS_PER_S};

bool hr_scenario_read(struct hr_doc *doc, const struct hr_scenario_cluster *cluster, struct hr_scenario *ret_scenario,
                      struct hr_problem *ret_problem)
{
    if (doc == NULL) {
        return false;
    }
    *ret_scenario = defaults;
    const struct reader reader = {doc, ret_scenario, ret_problem, *cluster, &(struct renames){0}};
    bool is_read = read_all(&reader);
    hr_doc_free(doc);
    return is_read;
}

bool hr_scenario_parse(struct hr_span text, const char *path, struct hr_scenario *ret_scenario,
                       struct hr_problem *ret_problem)
{
    return hr_scenario_read(hr_doc_parse(text, path, ret_problem), &(struct hr_scenario_cluster){0}, ret_scenario,
                            ret_problem);
}

bool hr_scenario_set_faults(struct hr_scenario *scenario, struct hr_span list, struct hr_problem *ret_problem)
{
    struct hr_doc *doc = hr_doc_parse(list, scenario->name, ret_problem);
    const struct reader reader = {doc, scenario, ret_problem, .renames = &(struct renames){0}};
    scenario->fault_count = 0;
    bool is_read = doc != NULL && read_faults(&reader, hr_doc_root(doc));
    hr_doc_free(doc);
    return is_read;
}

/* --- its limits --- */

/* Where a counter's owner cannot be asked, nothing is admitted: else the cap would not bind
 * (docs/reference/limits-file.md). */
static void write_cap(const struct hr_scenario *scenario, FILE *out)
{
    (void)fprintf(
        out,
        "limits:\n  - {name: world, when: {tenant: \"*\"}, algorithm: token_bucket, rate: %llu/s, burst: %llu,\n"
        "     scope: global, reserve: \"%u.%04u%%\", on_unavailable: deny}\n",
        (unsigned long long)scenario->cap_per_second, (unsigned long long)scenario->burst,
        scenario->reserve_ppm / 10000, scenario->reserve_ppm % 10000);
}

static void write_customer_limit(const struct hr_scenario *scenario, FILE *out)
{
    const struct hr_scenario_customers *customers = &scenario->customers;
    (void)fprintf(out,
                  "limits:\n  - {name: per-customer, key: [tenant], algorithm: token_bucket, rate: %s, burst: %llu,\n"
                  "     scope: global, cap: %s%s}\n",
                  customers->rate_text, (unsigned long long)customers->burst, customers->is_strict ? "strict" : "loose",
                  customers->is_observed ? ", on_partition: observed" : "");
}

void hr_scenario_write_limits(const struct hr_scenario *scenario, FILE *out)
{
    (scenario->customers.count > 0 ? write_customer_limit : write_cap)(scenario, out);
    if (scenario->ledger !=
        HR_SCENARIO_LEDGER_NONE) { /* no run is long enough to use it up, or to see a unit come back */
        (void)fprintf(out,
                      "  - {name: ledger, when: {tenant: \"*\"}, algorithm: token_bucket, rate: 1/d, burst: 1000M,\n"
                      "     durability: %s, on_unavailable: deny}\n",
                      hr_scenario_ledger_name(scenario->ledger));
    }
    if (scenario->is_masked) { /* no bucket depends on the date; this never runs out either */
        (void)fputs("  - {name: monthly, key: [tenant], quota: 1000M/month, scope: global, cap: loose,\n"
                    "     on_partition: whole}\n",
                    out);
    }
}

/* --- in time --- */

/* Both are an hour at most: in milliseconds, no product is too large. */
static hr_ns scaled(hr_ns time, hr_ns from, hr_ns to)
{
    return time / HR_NS_PER_MS * (to / HR_NS_PER_MS) / (from / HR_NS_PER_MS) * HR_NS_PER_MS;
}

void hr_scenario_scale(struct hr_scenario *scenario, hr_ns lasts)
{
    for (uint32_t i = 0; i < scenario->fault_count; i++) {
        struct hr_fault_plan *fault = &scenario->faults[i];
        fault->at = scaled(fault->at, scenario->lasts, lasts);
        fault->until = scaled(fault->until, scenario->lasts, lasts);
        if (fault->every <= 0) {
            fault->lasts = scaled(fault->lasts, scenario->lasts, lasts);
        }
    }
    scenario->lasts = lasts;
}

static int compare_strikes(const void *a, const void *b)
{
    const struct hr_strike_plan *one = a, *two = b;
    if (one->at != two->at) {
        return one->at < two->at ? -1 : 1;
    }
    return (one->strike > two->strike) - (one->strike < two->strike);
}

/* Between a strike that sets a clock adrift and its end, steps; returns the new count. */
static uint32_t add_drift(const struct hr_fault_plan *plan, struct hr_strike_plan begin, hr_ns end, uint32_t count,
                          struct hr_strike_plan *strikes)
{
    hr_ns every = plan->drift_ppm == 0 ? 0 : HR_SCENARIO_DRIFT_STEP_MS * HR_NS_PER_MS * MILLION / labs(plan->drift_ppm);
    for (hr_ns at = begin.at + every; every > 0 && at < end && count < HR_SCENARIO_STRIKES_MAX; at += every) {
        begin.drifted_ms += plan->drift_ppm > 0 ? HR_SCENARIO_DRIFT_STEP_MS : -HR_SCENARIO_DRIFT_STEP_MS;
        strikes[count] = begin;
        strikes[count++].at = at;
    }
    return count;
}

static uint32_t add_strikes(const struct hr_scenario *scenario, uint32_t fault, uint32_t count,
                            struct hr_strike_plan *strikes)
{
    const struct hr_fault_plan *plan = &scenario->faults[fault];
    hr_ns at = plan->at;
    do {
        if (at >= scenario->lasts || count + 2 > HR_SCENARIO_STRIKES_MAX) {
            break;
        }
        uint32_t strike = count;
        hr_ns end = plan->lasts > 0 && at + plan->lasts < scenario->lasts ? at + plan->lasts : scenario->lasts;
        const struct hr_strike_plan begin = {at, fault, false, strike, 0};
        strikes[count++] = begin;
        strikes[count++] = (struct hr_strike_plan){end, fault, true, strike, 0};
        count = add_drift(plan, begin, end, count, strikes);
        at += plan->every;
    } while (plan->every > 0 && at < plan->until);
    return count;
}

uint32_t hr_scenario_strikes(const struct hr_scenario *scenario, struct hr_strike_plan *ret_strikes)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < scenario->fault_count; i++) {
        count = add_strikes(scenario, i, count, ret_strikes);
    }
    qsort(ret_strikes, count, sizeof(*ret_strikes), compare_strikes);
    return count;
}
