/* print_recipe NAME: prints a file of deploy/gateways from its template in cli/gateway/templates. */
#include <string.h>

#include "cli/gateway/gateway.h"

static const struct hr_gateway example = {
    .is_recipe = true,
    .capacity = 4096,
    .app = {"10.0.0.9", 8080},
    .inner = {"127.0.0.1", 7413},
    .node_count = 3,
    .nodes = {{"10.0.0.1", 7403}, {"10.0.0.2", 7403}, {"10.0.0.3", 7403}},
    .connections_max = 1024,
    .api.max_delay_ns = 5 * HR_NS_PER_S,
    .header_count = 1,
    .headers = {"x-api-key"},
};

int main(int argc, char **argv)
{
    for (const struct hr_gateway_kind *kind = hr_gateway_kinds; argc == 2 && kind->name != NULL; kind++) {
        for (const struct hr_gateway_file *file = kind->files; file->name != NULL; file++) {
            if (file->recipe != NULL && strcmp(file->recipe, argv[1]) == 0) {
                return hr_gateway_print(&example, file, stdout) && fflush(stdout) == 0 ? 0 : 1;
            }
        }
    }
    (void)fputs("usage: print_recipe NAME, such as nginx.conf\n", stderr);
    return 2;
}
