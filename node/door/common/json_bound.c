#include "node/door/common/common.h"

/* What jansson takes from the heap for a value with its key, and for an empty container. */
#define VALUE_BYTES 160U
#define CONTAINER_BYTES 224U

bool hr_json_is_within_bound(struct hr_span body, struct hr_fault *ret_fault)
{
    uint64_t tree_bytes = 0;
    bool in_string = false;
    for (size_t i = 0; i < body.bytes; i++) {
        char byte = body.at[i];
        if (in_string) {
            in_string = byte != '"';
            i += byte == '\\';
        } else if (byte == '{' || byte == '[') {
            tree_bytes += CONTAINER_BYTES + VALUE_BYTES;
        } else if (byte == ',') {
            tree_bytes += VALUE_BYTES;
        } else {
            in_string = byte == '"';
        }
    }
    if (tree_bytes > HR_JSON_TREE_BYTES_MAX) {
        hr_fault_set(ret_fault, HR_CODE_INVALID_ARGUMENT, "the body has more values than any call takes");
    }
    return tree_bytes <= HR_JSON_TREE_BYTES_MAX;
}
