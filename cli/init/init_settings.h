/* Init settings: copies keys from one node file into the text of another, for `headroom init --add`. References to
 * environment variables stay as they are.
 *
 * Thread: any. Memory: the docs are the caller's. The caller asks `out` whether all was written. */
#ifndef HR_CLI_INIT_INIT_SETTINGS_H
#define HR_CLI_INIT_INIT_SETTINGS_H

#include <stdio.h>

#include "node/config/doc/doc_yaml.h"

/* Prints a value as YAML on one line. */
void hr_init_settings_print_value(const struct hr_doc *doc, hr_doc_node value, FILE *out);

/* Prints the keys of a section, indented, but not those that belong to one node, such as node.name. */
void hr_init_settings_print_section(const struct hr_doc *doc, const char *section, FILE *out);

/* Prints the sections that have no key that belongs to one node, such as api. */
void hr_init_settings_print_others(const struct hr_doc *doc, FILE *out);

/* Prints a node file with the keys of shared/node.yaml merged in, as the playbook does. */
void hr_init_settings_print_merged(const struct hr_doc *own, const struct hr_doc *shared, FILE *out);

/* The first section in which the settings that these two functions print differ. Empty: there is none. */
struct hr_span hr_init_settings_difference(const struct hr_doc *a, const struct hr_doc *b);

#endif
