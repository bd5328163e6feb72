#include "cli/local/local_links.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/span.h"
#include "limiter/policy/amount_text.h"
#include "node/text/file_bytes.h"

#define FILE_BYTES_MAX ((size_t)64 * 1024)
#define PATH_BYTES (HR_CONFIG_PATH_BYTES_MAX + 16)
#define WORDS_MAX 4
#define ONE_WAY "cut-one-way" /* the simulator's name for mute */

static const char *const cut_words[] = {
    [HR_LOCAL_HEALED] = "heal", [HR_LOCAL_CUT] = "cut", [HR_LOCAL_MUTE] = "mute", [HR_LOCAL_DEAF] = "deaf"};

static bool find_cut(struct hr_span word, enum hr_local_cut *ret_cut)
{
    if (hr_span_equal(word, HR_SPAN(ONE_WAY))) {
        *ret_cut = HR_LOCAL_MUTE;
        return true;
    }
    for (enum hr_local_cut cut = HR_LOCAL_HEALED; cut <= HR_LOCAL_DEAF; cut++) {
        if (hr_span_equal(hr_span_of(cut_words[cut]), word)) {
            *ret_cut = cut;
            return true;
        }
    }
    return false;
}

bool hr_local_cut_find(const char *word, enum hr_local_cut *ret_cut)
{
    return find_cut(hr_span_of(word), ret_cut);
}

void hr_local_cuts_change(struct hr_local_cuts *cuts, uint32_t region, enum hr_local_cut cut, uint32_t peer)
{
    hr_assert(region < HR_LOCAL_REGIONS_MAX && peer < HR_LOCAL_REGIONS_MAX);
    if (cut != HR_LOCAL_DEAF) {
        cuts->is_cut[region][peer] = cut != HR_LOCAL_HEALED;
    }
    if (cut != HR_LOCAL_MUTE) {
        cuts->is_cut[peer][region] = cut != HR_LOCAL_HEALED;
    }
}

void hr_local_links_write(const struct hr_local_plan *plan, const char *delay, FILE *out)
{
    (void)fprintf(out, "delay %s\n", delay);
    for (uint32_t region = 0; region < plan->region_count; region++) {
        const struct hr_local_node *first = &plan->nodes[hr_local_plan_first(plan, region)];
        (void)fprintf(out, "region %s %s\n", plan->regions[region], first->gossip.host);
    }
    for (uint32_t i = 0; i < plan->node_count; i++) {
        const struct hr_local_node *node = &plan->nodes[i];
        char from[HR_ADDRESS_TEXT_BYTES], to[HR_ADDRESS_TEXT_BYTES];
        (void)hr_address_text(&node->relay, from);
        (void)hr_address_text(&node->gossip, to);
        (void)fprintf(out, "relay %s %s %s\n", plan->regions[node->region], from, to);
    }
}

bool hr_local_links_are_cut(const struct hr_local_links *links, uint32_t from, uint32_t to)
{
    enum hr_local_cut sender = links->regions[from].cut, receiver = links->regions[to].cut;
    return links->cuts.is_cut[from][to] || sender == HR_LOCAL_CUT || sender == HR_LOCAL_MUTE ||
           receiver == HR_LOCAL_CUT || receiver == HR_LOCAL_DEAF;
}

bool hr_local_bandwidth_parse(struct hr_span text, uint64_t *ret_bits_per_s)
{
    const struct hr_span unit = HR_SPAN("bit/s");
    uint64_t bits = 0;
    if (text.bytes <= unit.bytes ||
        !hr_span_equal((struct hr_span){text.at + text.bytes - unit.bytes, unit.bytes}, unit) ||
        hr_amount_parse((struct hr_span){text.at, text.bytes - unit.bytes}, &bits) != HR_OK || bits < 1000 ||
        bits > UINT64_C(100000000000)) {
        return false;
    }
    *ret_bits_per_s = bits;
    return true;
}

/* --- lines and words --- */

/* The line that text begins with, and what comes behind it. */
static struct hr_span take_line(struct hr_span *text)
{
    const char *end = memchr(text->at, '\n', text->bytes);
    size_t bytes = end == NULL ? text->bytes : (size_t)(end - text->at);
    struct hr_span line = {text->at, bytes};
    bytes += end != NULL;
    *text = (struct hr_span){text->at + bytes, text->bytes - bytes};
    return line;
}

struct words {
    uint32_t count; /* WORDS_MAX + 1: too many */
    struct hr_span at[WORDS_MAX];
};

static struct words split(struct hr_span line)
{
    struct words words = {0};
    while (line.bytes > 0 && words.count <= WORDS_MAX) {
        const char *end = memchr(line.at, ' ', line.bytes);
        size_t bytes = end == NULL ? line.bytes : (size_t)(end - line.at);
        if (words.count < WORDS_MAX) {
            words.at[words.count] = (struct hr_span){line.at, bytes};
        }
        words.count++;
        bytes += end != NULL;
        line = (struct hr_span){line.at + bytes, line.bytes - bytes};
    }
    return words;
}

/* --- reading --- */

static bool is_word(const struct words *words, const char *word, uint32_t count)
{
    return words->count == count && hr_span_equal(words->at[0], hr_span_of(word));
}

/* region_count: none. */
static uint32_t find_region(const struct hr_local_links *links, struct hr_span name)
{
    uint32_t i = 0;
    while (i < links->region_count && !hr_span_equal(hr_span_of(links->regions[i].name), name)) {
        i++;
    }
    return i;
}

static bool read_host(struct hr_span text, struct in_addr *ret_at)
{
    char host[INET_ADDRSTRLEN];
    if (text.bytes >= sizeof(host)) {
        return false;
    }
    memcpy(host, text.at, text.bytes);
    host[text.bytes] = '\0';
    return inet_pton(AF_INET, host, ret_at) == 1;
}

static bool read_address(struct hr_span text, struct sockaddr_in *ret_at)
{
    struct hr_address address;
    if (hr_address_parse(text, &address) != HR_OK) {
        return false;
    }
    *ret_at = (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons(address.port)};
    return read_host(hr_span_of(address.host), &ret_at->sin_addr);
}

static bool read_region(struct hr_local_links *links, const struct words *words)
{
    struct hr_local_region *region = &links->regions[links->region_count];
    if (links->region_count == HR_LOCAL_REGIONS_MAX || words->at[1].bytes > HR_CONFIG_NAME_BYTES_MAX ||
        !read_host(words->at[2], &region->at)) {
        return false;
    }
    memcpy(region->name, words->at[1].at, words->at[1].bytes);
    region->name[words->at[1].bytes] = '\0';
    links->region_count++;
    return true;
}

static bool read_relay(struct hr_local_links *links, const struct words *words)
{
    uint32_t region = find_region(links, words->at[1]);
    if (links->relay_count == HR_LOCAL_NODES_MAX || region == links->region_count) {
        return false;
    }
    struct hr_local_relay *relay = &links->relays[links->relay_count++];
    relay->region = region;
    return read_address(words->at[2], &relay->from) && read_address(words->at[3], &relay->to);
}

static bool read_cut(struct hr_local_links *links, const struct words *words)
{
    uint32_t region = find_region(links, words->at[1]);
    return region < links->region_count && find_cut(words->at[0], &links->regions[region].cut);
}

static bool read_pair(struct hr_local_links *links, const struct words *words)
{
    uint32_t region = find_region(links, words->at[1]), peer = find_region(links, words->at[2]);
    enum hr_local_cut cut;
    if (region == links->region_count || peer == links->region_count || region == peer ||
        !find_cut(words->at[0], &cut)) {
        return false;
    }
    hr_local_cuts_change(&links->cuts, region, cut, peer);
    return true;
}

static bool read_dead_flow(struct hr_local_links *links, struct hr_span name)
{
    uint32_t region = find_region(links, name);
    if (region < links->region_count) {
        links->regions[region].has_dead_flow = true;
    }
    return region < links->region_count;
}

static bool read_delay(struct hr_local_links *links, struct hr_span text)
{
    uint64_t delay_ns;
    if (hr_period_parse(text, &delay_ns) != HR_OK) {
        return false;
    }
    links->delay_ns = (hr_ns)delay_ns;
    return true;
}

static bool read_line(struct hr_local_links *links, struct hr_span line)
{
    const struct words words = split(line);
    if (is_word(&words, "delay", 2)) {
        return read_delay(links, words.at[1]);
    }
    if (is_word(&words, "loss", 2)) {
        return hr_percent_parse(words.at[1], &links->loss_ppm) == HR_OK;
    }
    if (is_word(&words, "bandwidth", 2)) {
        return hr_local_bandwidth_parse(words.at[1], &links->bits_per_s);
    }
    if (is_word(&words, "dead_flow", 2)) {
        return read_dead_flow(links, words.at[1]);
    }
    if (is_word(&words, "region", 3)) {
        return read_region(links, &words);
    }
    if (is_word(&words, "relay", 4)) {
        return read_relay(links, &words);
    }
    if (words.count == 3) {
        return read_pair(links, &words);
    }
    return words.count == 2 && read_cut(links, &words);
}

bool hr_local_links_read(const char *path, struct hr_local_links *ret_links, struct hr_problem *ret_problem)
{
    struct hr_file_bytes file;
    *ret_links = (struct hr_local_links){0};
    if (!hr_file_read(path, FILE_BYTES_MAX, &file, ret_problem)) {
        return false;
    }
    struct hr_span text = {file.at, file.bytes};
    unsigned number = 0;
    bool is_good = true;
    while (is_good && text.bytes > 0) {
        number++;
        is_good = read_line(ret_links, take_line(&text));
    }
    free(file.at);
    if (!is_good) {
        hr_problem_what(ret_problem, "invalid line in the links file");
        hr_problem_where(ret_problem, "%s:%u", path, number);
    }
    return is_good;
}

/* --- changing --- */

/* Which entries go and which come. Each member may be NULL. */
struct change {
    const char *setting;                /* entries with this first word go */
    const char *region;                 /* its cut from all other regions goes */
    const struct hr_local_links *pairs; /* its cuts between pairs replace those of the file */
    const char *word, *rest;            /* this entry comes */
};

static bool is_to_go(const struct change *change, struct hr_span line)
{
    const struct words words = split(line);
    enum hr_local_cut cut;
    if (!find_cut(words.at[0], &cut)) {
        return change->setting != NULL && is_word(&words, change->setting, 2);
    }
    if (words.count == 3) {
        return change->pairs != NULL;
    }
    return change->region != NULL && hr_span_equal(words.at[1], hr_span_of(change->region));
}

static void write_pairs(const struct hr_local_links *links, FILE *out)
{
    for (uint32_t from = 0; from < links->region_count; from++) {
        for (uint32_t to = 0; to < links->region_count; to++) {
            bool is_both_ways = links->cuts.is_cut[to][from];
            if (links->cuts.is_cut[from][to] && (!is_both_ways || from < to)) {
                (void)fprintf(out, "%s %s %s\n", is_both_ways ? cut_words[HR_LOCAL_CUT] : ONE_WAY,
                              links->regions[from].name, links->regions[to].name);
            }
        }
    }
}

static void write_changed(struct hr_span text, const struct change *change, FILE *out)
{
    while (text.bytes > 0) {
        struct hr_span line = take_line(&text);
        if (!is_to_go(change, line)) {
            (void)fprintf(out, "%.*s\n", (int)line.bytes, line.at);
        }
    }
    if (change->word != NULL) {
        (void)fprintf(out, "%s %s\n", change->word, change->rest);
    }
    if (change->pairs != NULL) {
        write_pairs(change->pairs, out);
    }
}

static bool fail_to_write(const char *path, struct hr_problem *problem)
{
    hr_problem_what(problem, "cannot change the links: %s", strerror(errno));
    hr_problem_where(problem, "%s", path);
    return false;
}

static bool replace(const char *path, struct hr_span text, const struct change *change, struct hr_problem *problem)
{
    char new_path[PATH_BYTES];
    (void)snprintf(new_path, sizeof(new_path), "%s.new", path);
    FILE *out = fopen(new_path, "we");
    if (out == NULL) {
        return fail_to_write(new_path, problem);
    }
    write_changed(text, change, out);
    bool is_written = ferror(out) == 0;
    is_written = fclose(out) == 0 && is_written;
    return (is_written && rename(new_path, path) == 0) || fail_to_write(path, problem);
}

static bool change_file(const char *path, const struct change *change, struct hr_problem *problem)
{
    struct hr_file_bytes file;
    if (!hr_file_read(path, FILE_BYTES_MAX, &file, problem)) {
        return false;
    }
    bool is_changed = replace(path, (struct hr_span){file.at, file.bytes}, change, problem);
    free(file.at);
    return is_changed;
}

static bool require_region(const char *path, const struct hr_local_links *links, const char *name, uint32_t *ret_region,
                           struct hr_problem *problem)
{
    uint32_t region = find_region(links, hr_span_of(name));
    if (region == links->region_count) {
        hr_problem_what(problem, "the cluster has no region \"%.64s\"", name);
        hr_problem_where(problem, "%s", path);
        return false;
    }
    *ret_region = region;
    return true;
}

bool hr_local_links_set(const char *path, const char *region, enum hr_local_cut cut, struct hr_problem *ret_problem)
{
    struct hr_local_links links;
    uint32_t own = 0;
    if (!hr_local_links_read(path, &links, ret_problem) || !require_region(path, &links, region, &own, ret_problem)) {
        return false;
    }
    if (cut != HR_LOCAL_HEALED) {
        return change_file(path, &(struct change){.region = region, .word = cut_words[cut], .rest = region},
                           ret_problem);
    }
    for (uint32_t peer = 0; peer < links.region_count; peer++) {
        hr_local_cuts_change(&links.cuts, own, HR_LOCAL_HEALED, peer);
    }
    return change_file(path, &(struct change){.region = region, .pairs = &links}, ret_problem);
}

bool hr_local_links_set_pair(const char *path, const char *region, enum hr_local_cut cut, const char *peer,
                             struct hr_problem *ret_problem)
{
    struct hr_local_links links;
    uint32_t own = 0, other = 0;
    if (!hr_local_links_read(path, &links, ret_problem) || !require_region(path, &links, region, &own, ret_problem) ||
        !require_region(path, &links, peer, &other, ret_problem)) {
        return false;
    }
    if (own == other) {
        return hr_problem_set(ret_problem, path, "a link is between two different regions");
    }

    hr_local_cuts_change(&links.cuts, own, cut, other);
    bool is_down = hr_local_links_are_cut(&links, own, other) || hr_local_links_are_cut(&links, other, own);
    if (cut == HR_LOCAL_HEALED && is_down) {
        const char *name = links.regions[own].cut != HR_LOCAL_HEALED ? region : peer;
        hr_problem_what(ret_problem, "%s is cut off from all regions: heal %s alone", name, name);
        hr_problem_where(ret_problem, "%s", path);
        return false;
    }
    return change_file(path, &(struct change){.pairs = &links}, ret_problem);
}

bool hr_local_links_set_cuts(const char *path, const struct hr_local_cuts *cuts, struct hr_problem *ret_problem)
{
    struct hr_local_links links;
    if (!hr_local_links_read(path, &links, ret_problem)) {
        return false;
    }
    links.cuts = *cuts;
    return change_file(path, &(struct change){.pairs = &links}, ret_problem);
}

bool hr_local_links_tune(const char *path, const char *what, const char *value, struct hr_problem *ret_problem)
{
    return change_file(path, &(struct change){.setting = what, .word = what, .rest = value}, ret_problem);
}
