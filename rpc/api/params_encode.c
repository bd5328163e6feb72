/* The writer of params.h. */
#include "rpc/api/hex.h"
#include "rpc/api/params.h"

static void pack_attributes(struct hr_packer *packer, const struct hr_params *params)
{
    if (params->attribute_count == 0 && params->is_converted) { /* all were null, and an empty map is refused */
        hr_pack_map(packer, 1);
        hr_pack_text(packer, HR_SPAN("_"));
        hr_pack_nil(packer);
        return;
    }
    hr_pack_map(packer, params->attribute_count);
    for (uint32_t i = 0; i < params->attribute_count; i++) {
        hr_pack_text(packer, params->attributes[i].name);
        hr_pack_text(packer, params->attributes[i].value);
    }
}

static void pack_lease(struct hr_packer *packer, struct hr_id128 lease)
{
    char digits[HR_LEASE_TEXT_BYTES];
    hr_hex_write(lease, digits);
    hr_pack_text(packer, (struct hr_span){digits, sizeof(digits)});
}

static void pack_limits(struct hr_packer *packer, const struct hr_params *params)
{
    hr_pack_array(packer, params->limit_count);
    for (uint32_t i = 0; i < params->limit_count; i++) {
        hr_pack_text(packer, params->limits[i]);
    }
}

/* Two texts as one. */
static void pack_joined(struct hr_packer *packer, struct hr_span first, struct hr_span second)
{
    char text[2 * sizeof(struct hr_digits)];
    memcpy(text, first.at, first.bytes);
    memcpy(text + first.bytes, second.at, second.bytes);
    hr_pack_text(packer, (struct hr_span){text, first.bytes + second.bytes});
}

/* A fraction goes as a decimal text, which is exact. */
static void pack_millionths(struct hr_packer *packer, int64_t millionths)
{
    if (millionths % HR_MILLIONTHS == 0) {
        hr_pack_signed(packer, millionths / HR_MILLIONTHS);
        return;
    }
    uint64_t magnitude = (uint64_t)(millionths < 0 ? -millionths : millionths);
    struct hr_digits whole, fraction;
    size_t whole_bytes = hr_digits_of(magnitude / HR_MILLIONTHS, &whole).bytes;
    if (millionths < 0) {
        whole.at[sizeof(whole.at) - ++whole_bytes] = '-';
    }
    struct hr_span decimals = hr_digits_of(HR_MILLIONTHS + magnitude % HR_MILLIONTHS, &fraction);
    fraction.at[sizeof(fraction.at) - decimals.bytes] = '.'; /* in place of the leading 1 */
    pack_joined(packer, (struct hr_span){whole.at + sizeof(whole.at) - whole_bytes, whole_bytes}, decimals);
}

/* Those that came with protocol level 1. */
static void pack_policy_value(struct hr_packer *packer, const struct hr_params *params, enum hr_param param)
{
    static const char *const durabilities[] = {
        [HR_PERIODIC] = "periodic", [HR_MEMORY] = "memory", [HR_RESERVED] = "reserved"};
    struct hr_digits digits;
    switch ((int)param) {
    case HR_PARAM_LIMITS:
        pack_limits(packer, params);
        return;
    case HR_PARAM_AGE_MS:
        hr_pack_whole(packer, params->age_ms);
        return;
    case HR_PARAM_STATUS:
        if (params->status == HR_STATUS_TIMEOUT) {
            hr_pack_text(packer, HR_SPAN("timeout"));
        } else {
            hr_pack_whole(packer, params->status);
        }
        return;
    case HR_PARAM_VALUE:
        pack_millionths(packer, params->value_millionths);
        return;
    case HR_PARAM_VALUES:
        hr_pack_array(packer, params->values.count);
        hr_pack_raw(packer, params->values.packed.at, params->values.packed.bytes);
        return;
    case HR_PARAM_TTL:
        pack_joined(packer, hr_digits_of(params->ttl_ns / HR_NS_PER_MS, &digits), HR_SPAN("ms"));
        return;
    case HR_PARAM_TOKEN:
        hr_pack_text(packer, params->token);
        return;
    case HR_PARAM_WINDOWS:
        hr_pack_bool(packer, params->windows);
        return;
    case HR_PARAM_ANY_PERIOD:
        hr_pack_bool(packer, params->any_period);
        return;
    case HR_PARAM_COUNT_DENIED:
        hr_pack_bool(packer, params->count_denied);
        return;
    case HR_PARAM_DURABILITY:
        hr_pack_text(packer, hr_span_of(durabilities[params->durability]));
        return;
    default:
        return;
    }
}

static void pack_value(struct hr_packer *packer, const struct hr_params *params, enum hr_param param)
{
    switch ((int)param) {
    case HR_PARAM_ATTRIBUTES:
        pack_attributes(packer, params);
        return;
    case HR_PARAM_COST:
        hr_pack_whole(packer, params->cost);
        return;
    case HR_PARAM_ID:
        hr_pack_bin(packer, params->id); /* any bytes: it need not be UTF-8 */
        return;
    case HR_PARAM_ID_TTL_MS:
        hr_pack_whole(packer, params->id_ttl_ms);
        return;
    case HR_PARAM_PEEK:
        hr_pack_bool(packer, params->peek);
        return;
    case HR_PARAM_DETAIL:
        hr_pack_bool(packer, params->detail);
        return;
    case HR_PARAM_REQUESTS:
        hr_pack_array(packer, params->requests.count);
        hr_pack_raw(packer, params->requests.values.at, params->requests.values.bytes);
        return;
    case HR_PARAM_KEY:
        hr_pack_text(packer, params->key);
        return;
    case HR_PARAM_RATE:
        hr_pack_text(packer, params->rate);
        return;
    case HR_PARAM_BURST:
        hr_pack_whole(packer, params->burst);
        return;
    case HR_PARAM_ALGORITHM:
        hr_pack_text(packer, hr_span_of(hr_algorithm_name(params->algorithm)));
        return;
    case HR_PARAM_SCOPE:
        hr_pack_text(packer, params->scope == HR_SCOPE_GLOBAL ? HR_SPAN("global") : HR_SPAN("region"));
        return;
    case HR_PARAM_CAP:
        hr_pack_text(packer, params->cap == HR_CAP_LOOSE ? HR_SPAN("loose") : HR_SPAN("strict"));
        return;
    case HR_PARAM_ON_PARTITION:
        hr_pack_text(packer, params->on_partition == HR_PARTITION_WHOLE ? HR_SPAN("whole") : HR_SPAN("share"));
        return;
    case HR_PARAM_LEASE:
        pack_lease(packer, params->lease);
        return;
    case HR_PARAM_NAME:
        hr_pack_text(packer, params->name);
        return;
    case HR_PARAM_PARTITIONS:
        hr_pack_bool(packer, params->partitions);
        return;
    case HR_PARAM_STEADY_OFFSET_MS:
        hr_pack_signed(packer, params->steady_offset_ms);
        return;
    case HR_PARAM_WALL_OFFSET_MS:
        hr_pack_signed(packer, params->wall_offset_ms);
        return;
    default:
        pack_policy_value(packer, params, param);
        return;
    }
}

static uint32_t count_bits(unsigned bits)
{
    uint32_t count = 0;
    for (; bits != 0; bits &= bits - 1) {
        count++;
    }
    return count;
}

void hr_params_encode(const struct hr_params *params, struct hr_packer *packer)
{
    if (params->limit.bytes > 0) {
        hr_pack_raw(packer, params->limit.at, params->limit.bytes);
        return;
    }
    hr_pack_map(packer, count_bits(params->present));
    for (unsigned i = 0; i < HR_PARAM_COUNT; i++) {
        if ((params->present & HR_PARAM_BIT(i)) != 0) {
            hr_pack_text(packer, hr_param_key((enum hr_param)i));
            pack_value(packer, params, (enum hr_param)i);
        }
    }
}

void hr_pack_requests_head(struct hr_packer *packer, uint32_t count)
{
    hr_pack_map(packer, 1);
    hr_pack_text(packer, hr_param_key(HR_PARAM_REQUESTS));
    hr_pack_array(packer, count);
}
