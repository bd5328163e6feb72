/* Reads traffic from a requests file or an access log. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"
#include "chaos/check/key_space.h"
#include "chaos/load/traffic.h"
#include "node/text/cmd.h"

#define NO_REGION UINT32_MAX
#define SEARCHED_BYTES_MAX (64U << 10)

struct reader {
    struct hr_traffic *traffic;
    const struct hr_traffic_plan *plan;
    struct hr_input *input;
    struct hr_problem *problem;
    int64_t first_us, latest_us;
    bool fills_run;                        /* the file goes on after the run's end */
    uint64_t lines[HR_TRAFFIC_CHECKS_MAX]; /* where each check first occurs */
};

/* An attribute whose name is nowhere in the limits file changes no decision. Without it, a log has far fewer distinct
 * requests. */
static bool may_matter(const struct hr_limits_file *limits, struct hr_span name)
{
    return limits->text.bytes == 0 || limits->text.bytes > SEARCHED_BYTES_MAX ||
           memmem(limits->text.at, limits->text.bytes, name.at, name.bytes) != NULL;
}

static uint32_t region_named(struct hr_span name)
{
    for (uint32_t region = 0; region < HR_SIM_REGIONS_MAX; region++) {
        if (hr_span_equal(name, hr_span_of(hr_sim_region_name(region)))) {
            return region;
        }
    }
    return NO_REGION;
}

static enum hr_err add_request(struct reader *reader, const struct hr_request *recorded, hr_ns at)
{
    struct hr_attribute kept[HR_ATTRIBUTES_MAX] = {{HR_SPAN("any"), HR_SPAN("")}};
    struct hr_request request = *recorded;
    struct hr_traffic_stream stream = {.first = at, .region = NO_REGION};
    uint32_t count = 0, known = reader->traffic->check_count;
    for (uint32_t i = 0; i < recorded->attribute_count; i++) {
        const struct hr_attribute *attribute = &recorded->attributes[i];
        if (hr_span_equal(attribute->name, HR_SPAN("region"))) {
            stream.region = region_named(attribute->value);
        }
        if (may_matter(reader->plan->limits, attribute->name)) {
            kept[count++] = *attribute;
        }
    }
    request.attributes = kept;
    request.attribute_count = hr_max(count, 1U);
    enum hr_err err = hr_traffic_add_check(reader->traffic, &request, &stream.check);
    if (reader->traffic->check_count > known) {
        reader->lines[known] = recorded->serial;
    }
    return err != HR_OK ? err : hr_traffic_add_stream(reader->traffic, stream);
}

static bool has_known_limits(const struct reader *reader, const struct hr_request *request)
{
    const struct hr_limits_file *file = reader->plan->limits;
    for (const struct hr_span *name = request->limits; name != NULL && name < request->limits + request->limit_count;
         name++) {
        uint32_t i = 0;
        while (i < file->limit_count && !hr_span_equal(file->limits[i].name, *name)) {
            i++;
        }
        if (i == file->limit_count) {
            hr_problem_what(reader->problem, "the limits file has no limit named \"%.*s\"", (int)name->bytes, name->at);
            hr_input_where(reader->input, request->serial, reader->problem);
            return false;
        }
    }
    return true;
}

/* As in a replay, time never runs backwards. */
static bool add_op(struct reader *reader, const struct hr_op *op)
{
    struct hr_traffic *traffic = reader->traffic;
    if (op->kind != HR_OP_CHECK || op->request.peek) {
        traffic->other_lines++;
        return true;
    }
    if (traffic->stream_count == 0) {
        reader->first_us = op->at_us;
    }
    reader->latest_us = hr_max(op->at_us, reader->latest_us);
    hr_ns at = (reader->latest_us - reader->first_us) * HR_NS_PER_US;
    reader->fills_run |= traffic->unsent_lines == 0 && at >= reader->plan->lasts;
    bool is_over = traffic->unsent_lines > 0 || reader->fills_run;
    enum hr_err err = is_over ? HR_E_TOO_MANY : add_request(reader, &op->request, at);
    traffic->unsent_lines += err == HR_E_TOO_MANY;
    if (err == HR_OK || err == HR_E_TOO_MANY) {
        return has_known_limits(reader, &op->request);
    }
    hr_problem_what(reader->problem,
                    err == HR_E_RANGE ? "a request may have at most %d attributes and %d bytes here" : "no memory",
                    HR_ATTRIBUTES_MAX - 1, HR_TRAFFIC_CHECK_BYTES_MAX);
    hr_input_where(reader->input, op->request.serial, reader->problem);
    return false;
}

static bool read_ops(struct reader *reader)
{
    for (bool is_good = true; is_good;) {
        struct hr_op op;
        enum hr_input_step step = hr_input_next(reader->input, &op, reader->problem);
        if (step == HR_INPUT_END || step == HR_INPUT_FAILED) {
            return step == HR_INPUT_END;
        }
        is_good = step == HR_INPUT_DRY ? hr_input_fill(reader->input, reader->problem) : add_op(reader, &op);
    }
    return false;
}

/* A request goes to the home region of its first counter with a key, or else to the regions in turn. */
static uint32_t choose_region(const struct hr_key_space *space, const struct hr_shape *shape, uint32_t turn)
{
    for (uint32_t i = 0; i < shape->touch_count + shape->unmodelled_count; i++) {
        if (space->limits->limits[shape->touches[i].limit].key_count > 0) {
            return (uint32_t)(shape->touches[i].counter * UINT64_C(0x9e3779b97f4a7c15) >> 40);
        }
    }
    return turn;
}

/* A repetition begins one mean interval after the last request, and lasts a second at least. */
static bool finish(struct reader *reader)
{
    struct hr_traffic *traffic = reader->traffic;
    uint32_t invalid = 0, count = traffic->stream_count;
    struct hr_key_space *space =
        hr_key_space_of_checks(reader->plan->limits, traffic->checks, traffic->check_count, &invalid, reader->problem);
    if (space == NULL) {
        hr_input_where(reader->input, reader->lines[hr_min(invalid, traffic->check_count - 1)], reader->problem);
        return false;
    }
    hr_ns span = traffic->streams[count - 1].first;
    hr_ns every =
        hr_max(span + span / hr_max(count - 1, 1U), reader->fills_run ? 2 * reader->plan->lasts : HR_NS_PER_S);
    for (uint32_t i = 0; i < count; i++) {
        struct hr_traffic_stream *stream = &traffic->streams[i];
        stream->every = every;
        if (stream->region == NO_REGION) {
            stream->region = choose_region(space, &space->shapes[stream->check], i);
        }
    }
    hr_key_space_free(space);
    int used = snprintf(traffic->about, sizeof(traffic->about), "%u recorded requests", count);
    if (every < reader->plan->lasts) {
        (void)snprintf(traffic->about + used, sizeof(traffic->about) - (size_t)used,
                       ", repeated every %" PRId64 ".%" PRId64 " s", every / HR_NS_PER_S, every / 100000000 % 10);
    }
    return true;
}

bool hr_traffic_read(struct hr_traffic *traffic, const struct hr_traffic_plan *plan, const char *path,
                     struct hr_input_format format, struct hr_problem *ret_problem)
{
    struct hr_problem warnings[HR_INPUT_WARNINGS_MAX];
    struct reader *reader = calloc(1, sizeof(*reader));
    if (reader == NULL) {
        return hr_problem_set(ret_problem, path, "no memory");
    }
    reader->traffic = traffic;
    reader->plan = plan;
    reader->problem = ret_problem;
    reader->input = hr_input_open(strcmp(path, "-") != 0 ? path : NULL, format, ret_problem);
    bool is_good = reader->input != NULL && read_ops(reader) &&
                   (traffic->stream_count > 0 || hr_problem_set(ret_problem, path, "there is no check to send")) &&
                   finish(reader);
    uint32_t warning_count = is_good ? hr_input_warnings(reader->input, warnings) : 0;
    for (uint32_t i = 0; i < warning_count; i++) {
        (void)hr_cmd_fail(&warnings[i]); /* prints it; the exit status stays */
    }
    hr_input_close(reader->input);
    free(reader);
    return is_good;
}
