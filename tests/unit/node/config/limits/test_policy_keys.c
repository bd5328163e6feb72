/* The keys of the policy language: what they read to, as limits.get shows it, and how mistakes are named. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "node/config/limits/limits.h"
#include "node/config/limits/limits_yaml.h"
#include "node/core/limit_map.h"
#include "rpc/msgpack/to_json.h"

#define COUNT_OF(array) (sizeof(array) / sizeof((array)[0]))
#define POLICY "lists: {vip: [a]}\nsignals: {db: {}, cpu: {gauge: true}}\n"
#define LIMIT(keys) "limits: [{name: a, " keys "}]\n"
#define BUCKET "algorithm:token_bucket,rate:1/s,burst:1"

static struct hr_limits_file *parse(const char *text)
{
    struct hr_problem problem;
    struct hr_limits_file *file = hr_limits_file_parse(hr_span_of(text), "f", &problem);
    if (file == NULL) {
        fail_msg("%s\nrefused: %s (%s)", text, problem.what, problem.where);
    }
    return file;
}

static struct hr_span json_of(const struct hr_limit *limit, char json[1024])
{
    char bytes[1024];
    struct hr_packer map = {.at = bytes, .room = sizeof(bytes)}, text = {.at = json, .room = 1024};
    hr_pack_limit(&map, limit);
    assert_true(hr_packer_fits(&map) && hr_value_to_json(hr_packer_bytes(&map), &text) == HR_OK);
    assert_true(hr_packer_fits(&text));
    return hr_packer_bytes(&text);
}

/* A limit as it is typed, and as JSON without quotes. */
static const struct {
    const char *typed, *shown;
} limits[] = {
    {"key: ip, rate: 1/second", "key:[ip]," BUCKET},
    {"algorithm: Token-Bucket, rate: 1/s, mode: Shadow", BUCKET ",mode:shadow"},
    {"quota: 1/d", "algorithm:quota,quota:1/day"},
    {"slots: 2", "algorithm:concurrency,slots:2,ttl:1m"},
    {"key: userId, rate: 1/s", "key:[userId]," BUCKET},
    {"description: why, rate: 1/s", "description:why," BUCKET},
    {"rate: 0/s", "algorithm:token_bucket,rate:0/s"},
    {"quota: 0/day", "algorithm:quota,quota:0/day"},
    {"slots: 0, max_hold: 120m", "algorithm:concurrency,slots:0,ttl:1m,max_hold:2h"},
    {"quota: 1M/month, anchor_day: 31", "algorithm:quota,quota:1000000/month,anchor_day:31"},
    {"quota: 1/month, anchor_day: {from: d, default: 2}",
     "algorithm:quota,quota:1/month,anchor_day:{from:d,default:2}"},
    {"rate: 1/s, cost: 0", BUCKET ",cost:0"},
    {"rate: 1/s, cost: {from: n, max: 8}", BUCKET ",cost:{from:[n],max:8}"},
    {"rate: 1/s, cost: [{when: {r: x}, cost: 1k}, {cost: {from: [a, b], default: 0}}]",
     BUCKET ",cost:[{when:{r:x},cost:1000},{cost:{from:[a,b],default:0}}]"},
    {"rate: 1/s, overrides: [{when: {signal.cpu: {above: 80}}, scale: 250.5%}, {when: {p: x}, rate: 9/m},"
     "{when: {p: y}, burst: 5}, {when: {p: z}, rate: 0/s}]",
     BUCKET ",overrides:[{when:{signal.cpu:{above:80}},scale:250.5%},{when:{p:x},rate:9/m,burst:9},"
            "{when:{p:y},rate:1/s,burst:5},{when:{p:z},rate:0/s}]"},
    {"rate: 1/s, when: {u: {not: {in: vip}}, signal.db: Half-Open, n: [{at_least: 1k, below: 2000.5}, x]}",
     "when:{u:{not:{in:vip}},signal.db:half_open,n:[{at_least:1000,below:2000.5},x]}," BUCKET},
    {"rate: 1/s, warn_at: 80%, jitter: 20%, canary: 0%, count_denied: True",
     BUCKET ",warn_at:80%,jitter:20%,canary:0%,count_denied:true"},
    {"rate: 1/s, warn_at: [100%, 5%, 80%]", BUCKET ",warn_at:[5%,80%,100%]"},
    {"rate: 1/s, warn_left: [0, 5G, 1.5k], warn_in_shadow: yes",
     BUCKET ",warn_left:[5000000000,1500,0],warn_in_shadow:true"},
    {"rate: 1/s, warn_left: [0]", BUCKET ",warn_left:0"},
    {"rate: 1/s, warn_in_shadow: false", BUCKET},
    {"rate: 1/s, penalty: {on_status: [timeout, 5xx, 401], steps: [{after: 5, do: reduce, to: 50%, for: 5m},"
     "{after: 9, do: block, for: 1h}]}",
     BUCKET ",penalty:{within:10m,on_status:[401,5xx,timeout],steps:[{after:5,do:reduce,to:50%,for:5m},"
            "{after:9,do:block,for:1h}]}"},
    {"retry_when: {retry: 1}, ratio: 20%, min_retries: 0",
     "algorithm:retry_budget,retry_when:{retry:1},ratio:20%,min_retries:0,window:10s"},
};

static void assert_shown(struct hr_span json, const char *shown)
{
    char plain[1024], wanted[1024];
    size_t bytes = 0;
    for (size_t i = 0; i < json.bytes; i++) {
        plain[bytes] = json.at[i];
        bytes += json.at[i] != '"';
    }
    plain[bytes] = '\0';
    (void)snprintf(wanted, sizeof(wanted), "{name:a,%s}", shown);
    assert_string_equal(plain, wanted);
}

static void every_key_is_read_shown_and_read_back(void **state)
{
    (void)state;
    for (size_t i = 0; i < COUNT_OF(limits); i++) {
        char text[1024], json[1024];
        struct hr_problem problem;
        (void)snprintf(text, sizeof(text), POLICY LIMIT("%s"), limits[i].typed);
        struct hr_limits_file *file = parse(text);
        struct hr_span shown = json_of(file->limits, json);
        assert_shown(shown, limits[i].shown);
        struct hr_limits_file *again = hr_limits_file_parse_limit(shown, "put", file->policy, &problem);
        assert_non_null(again);
        assert_shown(json_of(again->limits, json), limits[i].shown);
        hr_limits_file_free(again);
        hr_limits_file_free(file);
    }
}

static void a_scaled_bucket_keeps_its_exact_rate(void **state)
{
    (void)state;
    struct hr_limits_file *file =
        parse(LIMIT("rate: 5/s, overrides: [{when: {p: a}, scale: 50%}, {when: {p: b}, scale: 300%},"
                    "{when: {p: c}, scale: 1%}, {when: {p: d}, scale: 0%}]"));
    static const uint64_t wanted[][3] = {{5, 2, 2}, {15, 1, 15}, {1, 20, 1}}; /* rate, seconds, burst */
    const struct hr_override *overrides = file->limits[0].overrides;
    for (size_t i = 0; i < COUNT_OF(wanted); i++) {
        assert_int_equal(overrides[i].rule.rate, wanted[i][0]);
        assert_int_equal(overrides[i].rule.period_ns, wanted[i][1] * HR_NS_PER_S);
        assert_int_equal(overrides[i].rule.capacity, wanted[i][2]);
        assert_false(overrides[i].denies_all);
    }
    assert_true(overrides[3].denies_all);
    hr_limits_file_free(file);
}

#define STRICT "a strict cap cannot keep its bound with "
#define STEP(keys) LIMIT("rate: 1/s, penalty: {steps: [{" keys "}]}")

/* A file, with ^ before the place that is blamed, and how the message begins. */
static const char *const mistakes[][2] = {
    {LIMIT("rate: ^'1,5/s'"), "rate \"1,5/s\" is ambiguous: a comma marks decimals"},
    {LIMIT("rate: ^100/M"), "rate \"100/M\" is ambiguous: M may mean minutes or months"},
    {LIMIT("rate: ^1.000/s"), "rate \"1.000/s\" is ambiguous: a point before three digits"},
    {LIMIT("rate: ^10Mb/s"), "rate \"10Mb/s\" is ambiguous: b may mean bits or bytes"},
    {LIMIT("quota: ^5/m"), "quota \"5/m\" is ambiguous: m may mean minutes or months"},
    {LIMIT("slots: 1, ttl: ^5M"), "ttl \"5M\" is ambiguous: M may mean"},
    {LIMIT("rate: ^5/month"), "months and years differ in length, so they make no rate; write quota: 5/month"},
    {LIMIT("rate: 0/s, burst: ^5"), "a rate of 0 denies every request"},
    {LIMIT("rate: 1/s, quota: ^1/d"), "token_bucket takes no quota"},
    {LIMIT("rate: 1/s, max_hold: ^1h"), "token_bucket takes no max_hold"},
    {LIMIT("quota: 1/d, anchor_day: ^3"), "anchor_day needs a quota per month or per week"},
    {LIMIT("quota: 1/month, anchor_day: ^32"), "anchor_day must be from 1 to 31"},
    {LIMIT("rate: 1/s, cost: ^items"), "cost must be a whole number"},
    {LIMIT("rate: 1/s, cost: ^{max: 3}"), "a cost needs \"from\""},
    {LIMIT("rate: 1/s, cost: [^{when: {a: b}}]"), "an entry of cost needs \"cost\""},
    {LIMIT("rate: 1/s, overrides: [^{rate: 2/s}]"), "an override needs \"when\""},
    {LIMIT("rate: 1/s, overrides: [^{when: {a: b}, rate: 2/s, scale: 5%}]"), "an override needs either"},
    {LIMIT("rate: 1/s, overrides: [{when: {a: b}, slots: ^2}]"), "token_bucket takes no slots"},
    {LIMIT("rate: 1/s, overrides: [{when: {a: b}, scale: ^2}]"), "scale must be a percentage"},
    {LIMIT("quota: 1/d, overrides: [{when: {a: b}, quota: ^2/month}]"), "an override of a quota must have the limit's"},
    {LIMIT("rate: 1/s, warn_at: ^0%"), "warn_at must be above 0%"},
    {LIMIT("rate: 1/s, warn_at: [5%, 9%, ^5%]"), "warn_at has this level twice"},
    {LIMIT("rate: 1/s, warn_left: [1k, 0, ^1000]"), "warn_left has this level twice"},
    {LIMIT("rate: 1/s, warn_left: ^10%"), "warn_left must be a whole number"},
    {LIMIT("rate: 1/s, warn_left: [5, ^-1]"), "warn_left must be"},
    {LIMIT("rate: 1/s, warn_left: ^[]"), "warn_left"},
    {LIMIT("rate: 1/s, warn_left: ^[0, 1, 2, 3, 4, 5, 6, 7]"), "warn_left"},
    {LIMIT("rate: 1/s, warn_at: 80%, warn_left: ^5"), "a limit takes warn_at or warn_left, not both"},
    {LIMIT("rate: 1/s, mode: shadow, warn_in_shadow: ^true"), "warn_in_shadow needs warn_at or warn_left"},
    {LIMIT("rate: 1/s, mode: shadow, canary: ^5%"), "canary enforces a part of the keys"},
    {LIMIT("slots: 1, count_denied: ^true"), "count_denied needs a rate or a quota"},
    {STEP("after: 1, do: ^ban, for: 1s"), "do must be one of reduce, challenge, block"},
    {STEP("after: 1, do: block, to: ^5%, for: 1s"), "to needs \"do: reduce\""},
    {STEP("after: 1, do: reduce, to: ^0%, for: 1s"), "to must be above 0%"},
    {STEP("after: 2, do: block, for: 1s}, {after: ^2, do: block, for: 1h"), "steps must be in rising order"},
    {LIMIT("rate: 1/s, penalty: {on_status: [^4x4]}"), "a status must be 0 to 999"},
    {LIMIT("scope: global, rate: 1/s, overrides: ^[{when: {a: b}, scale: 5%}]"), STRICT "overrides: "},
    {LIMIT("scope: global, rate: 1/s, count_denied: ^true"), STRICT "count_denied: "},
    {LIMIT("scope: global, quota: 1/month, anchor_day: ^2"), STRICT "anchor_day: "},
    {LIMIT("scope: global, rate: 1/s, penalty: ^{steps: [{after: 1, do: reduce, to: 5%, for: 1s}]}"),
     STRICT "a reduce"},
    {LIMIT("retry_when: {r: 1}, scope: ^global"), STRICT "retry_budget: "},
    {LIMIT("retry_when: {r: 1}, durability: ^reserved"), "a retry_budget cannot be reserved"},
    {LIMIT("rate: 1/s, when: {a: {in: ^vip}}"), "there is no list \"vip\" under lists"},
    {LIMIT("rate: 1/s, when: {a: {in: ^[x, y]}}"), "in takes the name of one of the lists"},
    {LIMIT("rate: 1/s, when: {a: {above: ^high}}"), "above must be a number"},
    {LIMIT("rate: 1/s, when: {a: ^{above: 1, at_least: 2}}"), "a range has one lower bound"},
    {POLICY LIMIT("rate: 1/s, when: {^signal.bd: open}"), "there is no signal \"bd\" under signals"},
    {POLICY LIMIT("rate: 1/s, when: {signal.db: ^opened}"), "the state of a breaker must be one of"},
    {POLICY LIMIT("rate: 1/s, when: {signal.db: ^{above: 1}}"), "a breaker is closed, open or half_open"},
    {POLICY LIMIT("rate: 1/s, when: {signal.cpu: ^open}"), "the value of a gauge must be a number"},
    {"signals: {a: {gauge: true, window: ^1s}}", "a gauge takes no window"},
    {"signals: {a: {ttl: ^1s}}", "ttl needs \"gauge: true\""},
    {"signals: {a: {}, ^a: {}}", "\"a\" is given twice"},
    {"attributes: {ip: {v6_prefix: ^64}}", "v6_prefix needs \"type: ip\""},
    {"attributes: {ip: {type: ip, v4_prefix: ^33}}", "v4_prefix must be from 0 to 32"},
    {"attributes: {^signal.a: {trim: true}}", "names that begin with \"signal.\""},
    {"attributes: {c: {of: ^ip}}", "of needs \"geoip\""},
    {"attributes: {c: {geoip: ^no.mmdb, of: ip, field: a}}", "no.mmdb: cannot open the file"},
    {"lists: {a: {file: ^no.txt}}", "no.txt: cannot open the file"},
    {"lists: {a: [^10.0.0.1/8]}", "\"10.0.0.1/8\" has host bits set"},
    {"lists: {a: [^10.0.0.0/33]}", "\"10.0.0.0/33\" must be one address or one network"},
    {"rules: [^{name: a}]", "a rule needs \"action\""},
    {"rules: [{name: a, action: deny}, {name: ^a, action: deny}]", "the name \"a\" is already taken by a rule"},
    {"rules: [{name: a, action: deny}]\nlimits: [{name: ^a, rate: 1/s}]", "the name \"a\" is already taken by a rule"},
    {"^rules: [{name: a, action: deny}]", "a limits file needs \"limits\"; for none write"},
};

static void every_mistake_is_named_with_its_place(void **state)
{
    (void)state;
    for (size_t i = 0; i < COUNT_OF(mistakes); i++) {
        const char *marked = mistakes[i][0], *mark = strchr(marked, '^');
        char text[512], where[32];
        struct hr_problem problem = {0};
        unsigned line = 1, column = 1;
        for (const char *at = marked; at < mark; at++) {
            line += *at == '\n';
            column = *at == '\n' ? 1 : column + 1;
        }
        (void)snprintf(text, sizeof(text), "%.*s%s", (int)(mark - marked), marked, mark + 1);
        (void)snprintf(where, sizeof(where), "f:%u:%u", line, column);
        if (hr_limits_file_parse(hr_span_of(text), "f", &problem) != NULL || strcmp(problem.where, where) != 0 ||
            strncmp(problem.what, mistakes[i][1], strlen(mistakes[i][1])) != 0) {
            fail_msg("%s\n%s (%s)", marked, problem.what, problem.where);
        }
    }
}

#define RULES(first, second) "rules: [{name: r, " first "}, {name: s, " second "}]\n"
#define REQUIRED "rules: [{name: r, when: {p: pay}, action: require_limit}]\n"
#define CANARY_AND(other) \
    REQUIRED "limits: [{name: a, key: k, rate: 1/s, canary: 10%}, {name: b, rate: 1/s, " other "}]"
#define WHEN(conditions) LIMIT("rate: 1/s, when: {" conditions "}")
#define NEVER " can never match: "

/* A file, and how its only note begins. */
static const char *const traps[][2] = {
    {RULES("when: {ip: 10.0.0.0/8}, action: deny", "action: allow") "limits: []", "the rule r compares with the text"},
    {LIMIT("algorithm: sliding_window, rate: 9/m"), "a is a sliding_window of 9 per period"},
    {LIMIT("algorithm: sliding_window, rate: 10/m"), NULL},
    {LIMIT("algorithm: fixed_window, rate: 2.5/s"), "a has a fractional rate, which makes a window of 5 per 2s;"},
    {LIMIT("algorithm: fixed_window, rate: 0.5/s, overrides: [{when: {p: a}, rate: 1.5/s}]"),
     "override 1 of a has a fractional rate, which makes a window of 3 per 2s;"},
    {LIMIT("algorithm: fixed_window, rate: 1.5k/s"), NULL},
    {LIMIT("rate: 16.67/s"), NULL},
    {LIMIT("rate: 1/s, when: {signal.db: open}"), "a reads signal.db, which is not declared"},
    {LIMIT("rate: 1/s, when: {n: {above: 5, below: 5}}"), "a" NEVER "no value of n"},
    {RULES("when: {p: 'a.*'}, action: allow", "when: {p: a.b, q: x}, action: deny") "limits: []",
     "the rule s" NEVER "the rule r comes first"},
    {RULES("when: {p: a.b}, action: allow", "when: {p: 'a.*'}, action: deny") "limits: []", NULL},
    {RULES("when: {p: a}, action: allow", "action: deny") LIMIT("rate: 1/s"), "a" NEVER "the rule s decides"},
    {RULES("when: {p: a}, action: require_limit", "action: deny") LIMIT("rate: 1/s"), NULL},
    {REQUIRED LIMIT("key: k, rate: 1/s, canary: 10%"), "the rule r denies requests outside the canary of a unless"},
    {REQUIRED LIMIT("rate: 1/s, mode: shadow"), "the rule r denies requests under the shadow limit a unless"},
    {REQUIRED LIMIT("key: k, rate: 1/s, canary: 100%"), NULL},
    {REQUIRED LIMIT("rate: 1/s, mode: shadow, when: {p: other}"), NULL},
    {CANARY_AND("key: k, when: {p: pay}"), NULL},
    {CANARY_AND("key: org"), "the rule r denies requests outside the canary of a"},
    {CANARY_AND("key: k, when: {plan: free}"), "the rule r denies requests outside the canary of a"},
    {LIMIT("rate: 1/s, when: {p: free}, overrides: [{when: {p: pro}, rate: 2/s}]"),
     "override 1 of a" NEVER "it contradicts"},
    {LIMIT("rate: 1/s, overrides: [{when: {n: {above: 80}}, scale: 50%}, {when: {n: {above: 90}}, scale: 10%}]"),
     "override 2 of a" NEVER "override 1 comes first"},
    {LIMIT("rate: 1/s, overrides: [{when: {n: {above: 90}}, scale: 10%}, {when: {n: {above: 80}}, scale: 50%}]"), NULL},
    {LIMIT("rate: 2/s, cost: [{cost: 1}, {when: {p: a}, cost: 2}]"), "cost 2 of a" NEVER "cost 1 comes first"},
    {WHEN("blocked: True"), "in a, a value of blocked is compared as text, so it matches no boolean"},
    {WHEN("blocked: {not: FALSE}"), "in a, a value of blocked is compared as text, so it matches no boolean"},
    {WHEN("blocked: [maybe, yes]"), "in a, a value of blocked is compared as text, so it matches no boolean"},
    {WHEN("blocked: [true, false, 'True', 'no', nobody]"), NULL},
    {"attributes: {blocked: {fold_case: true}}\n" WHEN("blocked: True"), NULL},
    {WHEN("tier: 1.0"), "in a, a value of tier is compared as text, so it matches no integer"},
    {WHEN("tier: +1"), "in a, a value of tier is compared as text, so it matches no integer"},
    {WHEN("tier: 007"), "in a, a value of tier is compared as text, so it matches no integer"},
    {WHEN("tier: 0x1f"), "in a, a value of tier is compared as text, so it matches no integer"},
    {WHEN("tier: [0, 10, -1, 1.5, 1.0.0, '1.0', '007', 0xygen, 2024-01-01]"), NULL},
    {WHEN("method: post"), "in a, a value of method is not in upper case"},
    {"attributes: {method: {fold_case: true}}\n" WHEN("method: post"), NULL},
    {WHEN("method: [POST, GetUser]"), NULL},
    {WHEN("method: 'POST, PUT'"), "in a, a value of method is one text with a comma"},
    {WHEN("method: 'POST|PUT'"), "in a, a value of method looks like a regular expression"},
    {WHEN("path: '^/api'"), "in a, a value of path looks like a regular expression"},
    {WHEN("path: '/api/.*'"), "in a, a value of path looks like a regular expression"},
    {WHEN("plan: '(free|pro)'"), "in a, a value of plan looks like a regular expression"},
    {WHEN("host: '.*.example.com'"), "in a, a value of host looks like a regular expression"},
    {WHEN("method: POST PUT"), "in a, a value of method is one text with a space"},
    {WHEN("host: API.example.com"), "in a, a value of host is not a name in lower case"},
    {WHEN("host: 'example.com:443'"), "in a, a value of host is not a name in lower case"},
    {WHEN("host: ['*.example.com', '[::1]'], path: '*.php'"), NULL},
    {WHEN("path: 'api/*'"), "in a, a value of path does not begin with a slash"},
    {WHEN("path: '/users/:id'"), "in a, a value of path has a placeholder"},
    {WHEN("path: {not: '/users/{id}'}"), "in a, a value of path has a placeholder"},
    {WHEN("path: '/find?q=*'"), "in a, a value of path has a question mark"},
    {WHEN("route: ['/users/:id', 'pay.*'], user: 'auth0|42', agent: '*KHTML, like*', path: ['/.*', '']"), NULL},
    {LIMIT("rate: 1/s, burst: 5, cost: [{cost: 6}]"), "cost 1 of a is 6, but the limit holds at most 5"},
    {LIMIT("rate: 5/s, cost: [{cost: 6}], overrides: [{when: {p: a}, rate: 6/s}]"), NULL},
    {"lists: {l: ['allow 10.0.0.1;']}\n" WHEN("ip: {in: l}"), "the list l has entries that contain an address"},
    {"lists: {l: ['<!DOCTYPE html>', x]}\n" WHEN("ip: {in: l}"), "the list l holds a page of HTML"},
    {"lists: {l: [Not Found]}\n" WHEN("ip: {in: l}"), "a looks for an address in the list l"},
    {"lists: {l: [k1, 10.0.0.1], m: []}\n" WHEN("k: {in: l}, ip: {in: m}"), "the list m is empty"},
};

static void traps_are_noted_and_nothing_else(void **state)
{
    (void)state;
    for (size_t i = 0; i < COUNT_OF(traps); i++) {
        struct hr_notes notes = {0};
        struct hr_limits_file *file = parse(traps[i][0]);
        hr_notes_add_limits(&notes, file, 0);
        if (notes.count != (traps[i][1] != NULL) ||
            (notes.count > 0 && strncmp(notes.texts[0], traps[i][1], strlen(traps[i][1])) != 0)) {
            fail_msg("%s\n%u notes: %s", traps[i][0], notes.count, notes.texts[0]);
        }
        hr_limits_file_free(file);
    }
}

static void a_list_file_has_comments_and_any_line_ends(void **state)
{
    (void)state;
    static const char *const found[] = {"k1", "a#b", "a;b", "two words", "10.9.9.9", "192.0.2.1", "::1", "last"};
    const struct hr_span text = HR_SPAN("\xef\xbb\xbfk1\r\n# note\r\n\r\n  a#b # why\ra;b\ntwo words\t\n; header\n"
                                        "10.0.0.0/8 ; SBL1\n192.0.2.1#x\n0::1\nk1\nlast");
    struct hr_list_size size = {0};
    struct hr_list_report report = {0};
    struct hr_problem problem;
    struct hr_list list;
    assert_true(hr_list_file_measure(text, "l", &size, &report, &problem));
    void *memory = calloc(1, hr_list_bytes(&size));
    hr_list_init(&list, HR_SPAN("l"), &size, memory);
    hr_list_file_add(text, &list);
    assert_int_equal(list.entry_count, COUNT_OF(found));
    for (size_t i = 0; i < COUNT_OF(found); i++) {
        const struct hr_list_probe probe = hr_list_probe_of(hr_span_of(found[i]), false);
        assert_true(hr_list_has(&list, &probe, NULL));
    }
    free(memory);
    assert_false(hr_list_file_measure(HR_SPAN("a\r\n\r  192.0.2.1-192.0.2.9\n"), "l", &size, &report, &problem));
    assert_string_equal(problem.where, "l:3:3");
}

static void an_address_is_read_in_its_ordinary_spellings(void **state)
{
    (void)state;
    static const char *const found[] = {"192.0.2.1",   "192.0.2.2", "198.51.100.9", "203.0.113.200", "10.9.9.9",
                                        "172.16.31.1", "192.0.2.3", "192.0.2.4",    "192.0.2.4:80",  "2001:db8::1"};
    static const char *const missing[] = {"203.0.114.1", "192.0.2.5", "192.0.2.4:81", "11.0.0.1"};
    const struct hr_span text =
        HR_SPAN("\"192.0.2.1\",\n'192.0.2.2'\n\"198.51.100.0/24\"\n203.0.113.*\n10.*\n172.16.*.*\n"
                "  deny 192.0.2.3; # spam\n192.0.2.4:80\n[2001:db8::1]:443\n"
                "allow 192.0.2.5;\ndeny all;\n");
    struct hr_list_size size = {0};
    struct hr_list_report report = {0};
    struct hr_problem problem;
    struct hr_list list;
    assert_true(hr_list_file_measure(text, "l", &size, &report, &problem));
    assert_true(report.addresses == 9 && report.texts == 2 && report.misread == 1 && report.misread_line == 10);
    void *memory = calloc(1, hr_list_bytes(&size));
    hr_list_init(&list, HR_SPAN("l"), &size, memory);
    hr_list_file_add(text, &list);
    for (size_t i = 0; i < COUNT_OF(found) + COUNT_OF(missing); i++) {
        const char *value = i < COUNT_OF(found) ? found[i] : missing[i - COUNT_OF(found)];
        const struct hr_list_probe probe = hr_list_probe_of(hr_span_of(value), false);
        assert_int_equal(hr_list_has(&list, &probe, NULL), i < COUNT_OF(found));
    }
    free(memory);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_key_is_read_shown_and_read_back),
        cmocka_unit_test(a_scaled_bucket_keeps_its_exact_rate),
        cmocka_unit_test(every_mistake_is_named_with_its_place),
        cmocka_unit_test(traps_are_noted_and_nothing_else),
        cmocka_unit_test(a_list_file_has_comments_and_any_line_ends),
        cmocka_unit_test(an_address_is_read_in_its_ordinary_spellings),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
