#include <grpc/reflection.pb-c.h>
#include <schema.pb-c.h>

#include "node/door/envoy/grpc/arena_protobuf.h"
#include "node/door/envoy/grpc/grpc.h"

#define ASKS(what) GRPC__REFLECTION__V1__SERVER_REFLECTION_REQUEST__MESSAGE_REQUEST_##what
#define TELLS(what) GRPC__REFLECTION__V1__SERVER_REFLECTION_RESPONSE__MESSAGE_RESPONSE_##what

typedef Grpc__Reflection__V1__ServerReflectionRequest wire_request;
typedef Grpc__Reflection__V1__ServerReflectionResponse wire_response;

/* The FileDescriptorSet of proto/, made by CMakeLists.txt. */
extern const unsigned char hr_grpc_schema[];
extern const size_t hr_grpc_schema_bytes;

/* Steps over `name` and a dot behind it, if the symbol begins with that whole name. */
static bool skip_name(struct hr_span *symbol, ProtobufCBinaryData name)
{
    if (symbol->bytes < name.len || !hr_span_equal((struct hr_span){symbol->at, name.len}, hr_span_of_binary(name)) ||
        (symbol->bytes > name.len && symbol->at[name.len] != '.')) {
        return false;
    }
    size_t bytes = name.len + (symbol->bytes > name.len);
    *symbol = (struct hr_span){symbol->at + bytes, symbol->bytes - bytes};
    return true;
}

static bool is_among(struct hr_span symbol, Schema__Definition *const *definitions, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (skip_name(&symbol, definitions[i]->name)) {
            return true;
        }
    }
    return false;
}

static bool is_asked_for(const Schema__File *file, const wire_request *request)
{
    if (request->message_request_case == ASKS(FILE_BY_FILENAME)) {
        return hr_span_equal(hr_span_of_binary(file->name), hr_span_of_binary(request->file_by_filename));
    }
    struct hr_span symbol = hr_span_of_binary(request->file_containing_symbol);
    return skip_name(&symbol, file->package) &&
           (is_among(symbol, file->messages, file->n_messages) || is_among(symbol, file->enums, file->n_enums) ||
            is_among(symbol, file->services, file->n_services));
}

static ProtobufCBinaryData *find_file(struct hr_arena *arena, const wire_request *request)
{
    const struct hr_span bytes = {(const char *)hr_grpc_schema, hr_grpc_schema_bytes};
    const Schema__Set *set = hr_arena_unpack(arena, &schema__set__descriptor, bytes);
    for (size_t i = 0; set != NULL && i < set->n_files; i++) {
        const Schema__File *file = hr_arena_unpack(arena, &schema__file__descriptor, hr_span_of_binary(set->files[i]));
        if (file != NULL && is_asked_for(file, request)) {
            return &set->files[i];
        }
    }
    return NULL;
}

static void tell_not_found(wire_response response, struct hr_packer *out)
{
    Grpc__Reflection__V1__ErrorResponse error = GRPC__REFLECTION__V1__ERROR_RESPONSE__INIT;
    error.error_code = HR_GRPC_NOT_FOUND;
    error.error_message = hr_binary_of_span(HR_SPAN("there is no such file or symbol"));
    response.message_response_case = TELLS(ERROR_RESPONSE);
    response.error_response = &error;
    hr_protobuf_pack(&response.base, out);
}

/* Clients ask for the file's imports by name. */
static void tell_file(struct hr_arena *arena, wire_response response, struct hr_packer *out)
{
    Grpc__Reflection__V1__FileDescriptorResponse files = GRPC__REFLECTION__V1__FILE_DESCRIPTOR_RESPONSE__INIT;
    files.n_file_descriptor_proto = 1;
    files.file_descriptor_proto = find_file(arena, response.original_request);
    if (files.file_descriptor_proto == NULL) {
        tell_not_found(response, out);
        return;
    }
    response.message_response_case = TELLS(FILE_DESCRIPTOR_RESPONSE);
    response.file_descriptor_response = &files;
    hr_protobuf_pack(&response.base, out);
}

static void tell_no_extensions(wire_response response, struct hr_packer *out)
{
    Grpc__Reflection__V1__ExtensionNumberResponse numbers = GRPC__REFLECTION__V1__EXTENSION_NUMBER_RESPONSE__INIT;
    numbers.base_type_name = response.original_request->all_extension_numbers_of_type;
    response.message_response_case = TELLS(ALL_EXTENSION_NUMBERS_RESPONSE);
    response.all_extension_numbers_response = &numbers;
    hr_protobuf_pack(&response.base, out);
}

static void tell_services(wire_response response, struct hr_packer *out)
{
    enum { COUNT = 3 };
    static const char *const names[COUNT] = {HR_ENVOY_SERVICE, HR_HEALTH_SERVICE, HR_REFLECTION_SERVICE};
    Grpc__Reflection__V1__ServiceResponse services[COUNT], *pointers[COUNT];
    for (size_t i = 0; i < COUNT; i++) {
        grpc__reflection__v1__service_response__init(&services[i]);
        services[i].name = hr_binary_of_span(hr_span_of(names[i]));
        pointers[i] = &services[i];
    }
    Grpc__Reflection__V1__ListServiceResponse list = GRPC__REFLECTION__V1__LIST_SERVICE_RESPONSE__INIT;
    list.n_service = COUNT;
    list.service = pointers;
    response.message_response_case = TELLS(LIST_SERVICES_RESPONSE);
    response.list_services_response = &list;
    hr_protobuf_pack(&response.base, out);
}

static void answer(struct hr_arena *arena, wire_request *request, struct hr_packer *out)
{
    wire_response response = GRPC__REFLECTION__V1__SERVER_REFLECTION_RESPONSE__INIT;
    response.valid_host = request->host;
    response.original_request = request;
    switch ((int)request->message_request_case) {
    case ASKS(FILE_BY_FILENAME):
    case ASKS(FILE_CONTAINING_SYMBOL):
        tell_file(arena, response, out);
        break;
    case ASKS(ALL_EXTENSION_NUMBERS_OF_TYPE):
        tell_no_extensions(response, out);
        break;
    case ASKS(LIST_SERVICES):
        tell_services(response, out);
        break;
    default:
        tell_not_found(response, out);
    }
}

bool hr_reflection_answer(struct hr_span message, struct hr_packer *out)
{
    struct hr_arena arena;
    hr_arena_init(&arena);
    wire_request *request =
        hr_arena_unpack(&arena, &grpc__reflection__v1__server_reflection_request__descriptor, message);
    bool is_read = request != NULL;
    if (is_read) {
        answer(&arena, request, out);
    }
    hr_arena_deinit(&arena);
    return is_read;
}
