/* The JSON writer (rpc/msgpack/json_writer.h) on a stdio stream.
 * Thread: any. Memory: the stack. */
#ifndef HR_NODE_TEXT_JSON_STREAM_H
#define HR_NODE_TEXT_JSON_STREAM_H

#include <stdio.h>

#include "rpc/msgpack/json_writer.h"

/* The writer keeps nothing back. Ask `out` whether all could be written. */
struct hr_json hr_json_stream(FILE *out);

/* A number with `decimals` digits after the point, at most 17; null if it is not finite. */
void hr_json_real(struct hr_json *json, const char *key, double number, int decimals);

#endif
