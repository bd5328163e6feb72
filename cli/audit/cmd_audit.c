#include <stdlib.h>
#include <string.h>

#include "cli/audit/audit.h"
#include "cli/commands.h"

static const struct hr_help help = {
    .before = "usage: headroom audit [ATTRIBUTE...] [--since TIME] [OPTION...]\n"
              "\n"
              "Prints the entries of the decision log that have all these attributes, oldest first, as in\n"
              "headroom audit api_key=k1 --since 1h. It asks every node of the region, and needs an admin\n"
              "token if they have tokens. Changes that name one of the values are shown too, and so are gaps.\n",
    .after = "Exit status: 0 done, 2 wrong usage or an invalid file, 3 a node did not answer: entries of\n"
             "the others are printed.\n",
};

static bool add_path(const char *path, void *to)
{
    struct hr_audit_request *request = to;
    if (request->path_count == HR_AUDIT_PATHS_MAX) {
        return false;
    }
    request->paths[request->path_count++] = path;
    return true;
}

static int search(const struct hr_audit_request *request)
{
    struct hr_audit_found found = {0};
    bool reads_files = request->path_count > 0 || request->config != NULL;
    if (!reads_files && (request->secret_file != NULL || request->limits != NULL)) {
        return hr_cmd_usage("--secret-file and --limits need --file or --config");
    }
    if (request->follows) {
        return reads_files || request->last > 0 || request->until != NULL
                   ? hr_cmd_usage(
                         "--follow asks nodes for all that is new: it takes no --file, --config, --last or --until")
                   : hr_audit_follow(request);
    }
    char *notes = NULL;
    size_t notes_bytes = 0;
    found.notes = request->ask.json ? NULL : open_memstream(&notes, &notes_bytes);
    int status = reads_files ? hr_audit_search_files(request, &found) : hr_audit_search_nodes(request, &found);
    if (status == HR_EXIT_DONE && found.count == 0 && !request->ask.json) {
        (void)puts("no entries. By default denials are logged, but admissions only for limits with audit: true.");
    }
    hr_audit_found_print(request, &found);
    if (found.notes != NULL && fclose(found.notes) == 0 && notes != NULL) {
        (void)fputs(notes, stdout);
    }
    free(notes);
    if (found.skips_regions && !request->ask.json) {
        (void)puts("Only this region was searched; --all-regions searches the others too.");
    }
    return status;
}

int hr_cmd_audit(int argc, char **argv)
{
    struct hr_audit_request request = {0};
    bool denied = false, admitted = false, changes = false, thresholds = false;
    const struct hr_option options[] = {
        {"since", "TIME", "a duration such as 1h, a date, or a time such as 2026-01-31T09:30:00Z",
         .text = &request.since},
        {"until", "TIME", "likewise", .text = &request.until},
        {"denied", NULL, "only denials, with those that a shadow limit would have made", .flag = &denied},
        {"admitted", NULL, "only admissions", .flag = &admitted},
        {"changes", NULL, "only changes by administrators, and reloads", .flag = &changes},
        {"warnings", NULL, "only threshold entries: keys at a level of warn_at or warn_left", .flag = &thresholds},
        {"follow", NULL, "go on printing new entries, also those of a node that was away", .flag = &request.follows},
        {"last", "N", "only the newest N entries", .number = &request.last, .min = 1, .max = UINT32_MAX},
        {"this-node", NULL, "ask only the node of --node", .choice = &request.reach, .chosen = HR_AUDIT_NODE},
        {"all-regions", NULL, "ask the nodes of all regions", .choice = &request.reach, .chosen = HR_AUDIT_CLUSTER},
        {"config", "FILE", "a node file, which names the log, the secret and the limits", .text = &request.config,
         .heading = "To read files instead of asking nodes:"},
        {"file", "FILE", "a log, with its rotated files FILE.1, FILE.2.gz and so on; may be repeated",
         .parse = add_path, .to = &request, .must = "not be given more than " HR_LITERAL(HR_AUDIT_PATHS_MAX) " times"},
        {"f", "FILE", "", .parse = add_path, .to = &request, .must = "not be given so often"}, /* not --follow */
        {"secret-file", "FILE", "the cluster's secret (default: the file `secret` beside the log)",
         .text = &request.secret_file},
        {"limits", "FILE", "the limits file, to normalise attributes as the node did", .text = &request.limits},
        {0},
    };
    const struct hr_operands operands = hr_ask_parse(argc, argv, &help, options, &request.ask);
    if (denied + admitted + changes + thresholds > 1) {
        return hr_cmd_usage("give only one of --denied, --admitted, --changes and --warnings");
    }
    request.kind = denied ? "denied" : admitted ? "admitted" : changes ? "changes" : thresholds ? "thresholds" : NULL;
    int status = operands.count > 0 ? hr_ask_attributes(operands, &request.params) : HR_EXIT_DONE;
    return status == HR_EXIT_DONE ? search(&request) : status;
}
