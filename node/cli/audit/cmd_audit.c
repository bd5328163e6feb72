#include "node/cli/audit/cmd_audit.h"

#include <stdlib.h>
#include <string.h>

#include "node/audit/entry.h"

static const char help[] =
    "usage: headroom audit [ATTRIBUTE...] [--since TIME] [OPTION...]\n"
    "\n"
    "Prints the entries of the decision log that have all these attributes, oldest first, as in\n"
    "headroom audit api_key=k1 --since 1h. It asks every node of the region, and needs an admin\n"
    "token if they have tokens. Changes that name one of the values are shown too, and so are gaps.\n"
    "\n"
    "  --since TIME      a duration such as 1h, a date, or a time such as 2026-01-31T09:30:00Z\n"
    "  --until TIME      likewise\n"
    "  --denied          only denials, with those that a shadow limit would have made\n"
    "  --admitted        only admissions\n"
    "  --changes         only changes by administrators, and reloads\n"
    "  --last N          only the newest N entries\n"
    "  --this-node       ask only the node of --node\n"
    "  --all-regions     ask the nodes of all regions\n"
    "\n"
    "To read files instead of asking nodes:\n"
    "  --config FILE     a node file, which names the log, the secret and the limits\n"
    "  --file FILE       a log, with its rotated files FILE.1 and so on; may be repeated\n"
    "  --secret-file FILE\n"
    "                    the cluster's secret (default: the file `secret` beside the log)\n"
    "  --limits FILE     the limits file, to normalise attributes as the node did\n"
    "\n" HR_ASK_HELP "\n"
    "Exit status: 0 done, 2 wrong usage or an invalid file, 3 a node did not answer: entries of\n"
    "the others are printed.\n";

enum {
    SINCE = HR_ASK_OWN,
    UNTIL,
    DENIED,
    ADMITTED,
    CHANGES,
    LAST,
    THIS_NODE,
    ALL_REGIONS,
    CONFIG,
    PATH,
    SECRET,
    LIMITS
};

static bool grow(struct hr_audit_found *found)
{
    size_t room = 2 * found->room + 64;
    struct hr_audit_line *grown = reallocarray(found->lines, room, sizeof(*grown));
    if (grown == NULL) {
        return false;
    }
    found->lines = grown;
    found->room = room;
    return true;
}

bool hr_audit_found_add(struct hr_audit_found *found, struct hr_span line)
{
    char *text = found->count < found->room || grow(found) ? strndup(line.at, line.bytes) : NULL;
    if (text == NULL) {
        (void)hr_cmd_fail_errno("cannot hold all entries; use --since or --last", "");
        return false;
    }
    found->lines[found->count] = (struct hr_audit_line){text, found->count};
    found->count++;
    return true;
}

static void pack_text(struct hr_packer *out, const char *key, struct hr_span text)
{
    hr_pack_text(out, hr_span_of(key));
    if (text.bytes == 0) {
        hr_pack_nil(out);
    } else {
        hr_pack_text(out, text);
    }
}

/* A time is cut to what the node would quote of it. */
static struct hr_span option_text(const char *text)
{
    return text == NULL ? HR_SPAN("") : (struct hr_span){text, strnlen(text, 64)};
}

struct hr_span hr_audit_request_pack(const struct hr_audit_request *request, uint64_t taken, struct hr_span cursor)
{
    static char room[HR_ATTRIBUTES_MAX * (HR_ATTRIBUTE_NAME_BYTES_MAX + HR_ATTRIBUTE_VALUE_BYTES_MAX + 8) + 512];
    struct hr_packer out = {.at = room, .room = sizeof(room)};
    const struct hr_params *params = &request->params;
    uint64_t left = request->last == 0 ? UINT64_MAX : request->last - taken;
    hr_pack_map(&out, params->attribute_count > 0 ? 6 : 5);
    pack_text(&out, "since", option_text(request->since));
    pack_text(&out, "until", option_text(request->until));
    pack_text(&out, "kind", option_text(request->kind));
    pack_text(&out, "cursor", cursor);
    hr_pack_text(&out, HR_SPAN("count"));
    hr_pack_whole(&out, left < HR_QUERY_COUNT_MAX ? left : HR_QUERY_COUNT_MAX);
    if (params->attribute_count > 0) {
        hr_pack_text(&out, HR_SPAN("attributes"));
        hr_pack_map(&out, params->attribute_count);
    }
    for (uint32_t i = 0; i < params->attribute_count; i++) {
        hr_pack_text(&out, params->attributes[i].name);
        hr_pack_text(&out, params->attributes[i].value);
    }
    return hr_packer_bytes(&out);
}

/* By time, which lines begin with; within a millisecond as they were written. */
static int compare_lines(const void *a, const void *b)
{
    const struct hr_audit_line *first = a, *second = b;
    int order = strncmp(first->text, second->text, sizeof(HR_ENTRY_START) - 1 + HR_INSTANT_TEXT_BYTES - 1);
    return order != 0 ? order : (first->number < second->number) - (first->number > second->number);
}

static void print_and_free(const struct hr_audit_request *request, struct hr_audit_found *found)
{
    size_t first = request->last > 0 && found->count > request->last ? found->count - (size_t)request->last : 0;
    if (found->count > 0) {
        qsort(found->lines, found->count, sizeof(*found->lines), compare_lines);
    }
    for (size_t i = 0; i < found->count; i++) {
        if (i >= first && request->ask.json) {
            (void)puts(found->lines[i].text); /* main asks whether all was written */
        } else if (i >= first) {
            hr_audit_print(stdout, hr_span_of(found->lines[i].text), &request->params);
        }
        free(found->lines[i].text);
    }
    free(found->lines);
}

static int take_kind(struct hr_audit_request *request, const char *kind)
{
    if (request->kind != NULL && strcmp(request->kind, kind) != 0) {
        return hr_cmd_usage(request->ask.command, "give only one of --denied, --admitted and --changes");
    }
    request->kind = kind;
    return HR_EXIT_DONE;
}

static int take_option(struct hr_audit_request *request, int option)
{
    switch (option) {
    case DENIED:
    case ADMITTED:
    case CHANGES:
        return take_kind(request, option == DENIED ? "denied" : option == ADMITTED ? "admitted" : "changes");
    case LAST:
        return hr_ask_number(&request->ask, optarg, &(struct hr_ask_range){"--last", 1, UINT32_MAX}, &request->last);
    case THIS_NODE:
    case ALL_REGIONS:
        request->reach = option == THIS_NODE ? HR_AUDIT_NODE : HR_AUDIT_CLUSTER;
        return HR_EXIT_DONE;
    case PATH:
        if (request->path_count == HR_AUDIT_PATHS_MAX) {
            return hr_cmd_usage(request->ask.command, "--file may be given at most %d times", HR_AUDIT_PATHS_MAX);
        }
        request->paths[request->path_count++] = optarg;
        return HR_EXIT_DONE;
    case SINCE:
    case UNTIL:
        *(option == SINCE ? &request->since : &request->until) = optarg;
        return HR_EXIT_DONE;
    case CONFIG:
        request->config = optarg;
        return HR_EXIT_DONE;
    case SECRET:
        request->secret_file = optarg;
        return HR_EXIT_DONE;
    default:
        request->limits = optarg;
        return HR_EXIT_DONE;
    }
}

static int search(const struct hr_audit_request *request)
{
    struct hr_audit_found found = {0};
    bool reads_files = request->path_count > 0 || request->config != NULL;
    if (!reads_files && (request->secret_file != NULL || request->limits != NULL)) {
        return hr_cmd_usage(request->ask.command, "--secret-file and --limits need --file or --config");
    }
    int status = reads_files ? hr_audit_search_files(request, &found) : hr_audit_search_nodes(request, &found);
    if (status == HR_EXIT_DONE && found.count == 0 && !request->ask.json) {
        (void)puts("no entries. By default denials are logged, but admissions only for limits with audit: true.");
    }
    print_and_free(request, &found);
    if (found.skips_regions && !request->ask.json) {
        (void)puts("Only this region was searched; --all-regions searches the others too.");
    }
    return status;
}

int hr_cmd_audit(int argc, char **argv)
{
    static const struct option options[] = {{"since", required_argument, NULL, SINCE},
                                            {"until", required_argument, NULL, UNTIL},
                                            {"denied", no_argument, NULL, DENIED},
                                            {"admitted", no_argument, NULL, ADMITTED},
                                            {"changes", no_argument, NULL, CHANGES},
                                            {"last", required_argument, NULL, LAST},
                                            {"this-node", no_argument, NULL, THIS_NODE},
                                            {"all-regions", no_argument, NULL, ALL_REGIONS},
                                            {"config", required_argument, NULL, CONFIG},
                                            {"file", required_argument, NULL, PATH},
                                            {"secret-file", required_argument, NULL, SECRET},
                                            {"limits", required_argument, NULL, LIMITS},
                                            HR_ASK_OPTIONS};
    struct hr_audit_request request = {.ask = HR_ASK_INIT(argv[0])};
    int option = 0, status = HR_EXIT_DONE;
    while ((option = hr_ask_option(&request.ask, argc, argv, options, help, &status)) != HR_OPTION_END) {
        if (option < SINCE || (status = take_option(&request, option)) != HR_EXIT_DONE) {
            return status;
        }
    }
    status = optind < argc ? hr_ask_attributes(&request.ask, argc, argv, &request.params) : HR_EXIT_DONE;
    return status == HR_EXIT_DONE ? search(&request) : status;
}
