#include <stdlib.h>

#include "cli/init/init.h"

static const char inventory_head[] =
    "# The cluster's machines, for Ansible. `headroom init --add` appends to this file, and for a node that is\n"
    "# named twice, the later line counts.\n"
    "[all:vars]\n"
    "ansible_user=root\n"
    "ansible_python_interpreter=/usr/bin/python3\n";

static const char first_settings[] =
    "# Keys for the node files of all nodes; docs/reference/node-file.md has them all. The playbook merges them into\n"
    "# each file of ../nodes/*/node.yaml, where they replace keys of the same name. For example:\n"
    "#\n"
    "# api:\n"
    "#   attributes: {user: X-User-Id}\n";

/* One group for each region. */
static void print_hosts(const struct hr_init_plan *plan, uint32_t first, FILE *out)
{
    for (uint32_t i = first; i < plan->node_count; i++) {
        const struct hr_init_node *node = &plan->nodes[i];
        if (i == first || node->region != plan->nodes[i - 1].region) {
            (void)fprintf(out, "\n[%s]\n", plan->regions[node->region].name);
        }
        (void)fprintf(out, "%s ansible_host=%s\n", node->name, node->rpc.host);
    }
}

static void append_hosts(const struct hr_init_plan *plan, struct hr_init_writer *w)
{
    struct hr_file_bytes text = {NULL, 0};
    FILE *out = open_memstream(&text.at, &text.bytes);
    if (out != NULL) {
        print_hosts(plan, plan->old_node_count, out);
    }
    if (out == NULL || fclose(out) != 0) {
        hr_init_writer_fail(w, "cannot make a file's text", w->folder);
    }
    hr_init_writer_append(w, HR_INIT_INVENTORY, text);
    free(text.at);
}

/* The playbook ignores a node's copy of a shared file. By the original it notices one that was edited by mistake. */
static void share(struct hr_init_writer *w, const char *node, const char *name, mode_t mode)
{
    struct hr_file_bytes content = {NULL, 0};
    hr_init_writer_go_to(w, "nodes", node);
    if (hr_init_writer_has(w, name)) {
        hr_init_writer_read(w, name, &content);
        hr_init_writer_go_to(w, "shared", "");
        hr_init_writer_write(w, name, mode, content);
        hr_init_writer_go_to(w, ".originals", "");
        hr_init_writer_write(w, name, mode, content);
    }
    free(content.at);
}

static void write_shared(const struct hr_init_plan *plan, struct hr_init_writer *w)
{
    hr_init_writer_go_to(w, "", "");
    hr_init_writer_make_folder(w, ".originals", 0700);
    hr_init_writer_go_to(w, "", "");
    hr_init_writer_make_folder(w, "shared", 0700);
    FILE *file = hr_init_writer_create(w, "node.yaml", HR_INIT_PUBLIC);
    if (file != NULL) {
        (void)fputs(first_settings, file);
        hr_init_writer_finish(w, file);
    }
    share(w, plan->nodes[0].name, "limits.yaml", HR_INIT_PUBLIC);
    share(w, plan->nodes[0].name, "tokens", HR_INIT_SECRET);
}

void hr_init_playbook_write(const struct hr_init_plan *plan, struct hr_init_writer *w)
{
    hr_init_writer_go_to(w, "", "");
    if (hr_init_writer_has(w, HR_INIT_INVENTORY)) {
        append_hosts(plan, w);
        return;
    }
    FILE *file = hr_init_writer_create(w, HR_INIT_INVENTORY, HR_INIT_PUBLIC);
    if (file != NULL) {
        (void)fputs(inventory_head, file);
        print_hosts(plan, 0, file);
        hr_init_writer_finish(w, file);
    }
    if (!hr_init_writer_has(w, "shared")) {
        write_shared(plan, w);
    }
}
