/* Feeds arbitrary bytes to the reader of list files. What it accepts must fit the memory that was measured; what it
 * refuses must come with a reason and a place. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "node/config/limits/limits.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static void require(bool holds)
{
    if (!holds) {
        abort();
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    const struct hr_span text = {(const char *)data, bytes};
    struct hr_problem problem = {0};
    struct hr_list_size size = {0};
    struct hr_list_report report = {0};
    struct hr_list list;
    if (!hr_list_file_measure(text, "f", &size, &report, &problem)) {
        require(problem.what[0] != '\0' && strncmp(problem.where, "f:", 2) == 0);
        return 0;
    }
    void *memory = calloc(1, hr_list_bytes(&size));
    require(memory != NULL);
    hr_list_init(&list, HR_SPAN("l"), &size, memory);
    hr_list_file_add(text, &list);
    require(list.entry_count <= size.entry_count && (list.entry_count == 0) == (size.entry_count == 0));
    require(report.misread <= report.texts && report.has_empty_file == (list.entry_count == 0));
    uint32_t count = list.entry_count;
    hr_list_file_add(text, &list); /* every entry is found again, so none is added */
    require(list.entry_count == count && list.record_bytes <= size.record_bytes);
    free(memory);
    return 0;
}
