#include <csv.h>
#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/utf8.h"
#include "cli/usage/key_file.h"

#define ROW_END '\1'
#define TITLE_ROWS_MAX 20
#define NO_BREAK_SPACE "\xc2\xa0"

/* Spreadsheets show a longer number as 1.23457E+11, and save it so. */
#define PLAIN_DIGITS_MAX 11

/* --- spreadsheets --- */

static size_t count_of(struct hr_span text, const char *set)
{
    size_t count = 0;
    while (count < text.bytes && text.at[count] != '\0' && strchr(set, text.at[count]) != NULL) {
        count++;
    }
    return count;
}

/* True for digits with the name of a month, or with AM or PM: MARCH1, 1-Mar, 5 PM. */
static bool is_date_in_words(struct hr_span text)
{
    static const char *const words[] = {"january", "february",  "march",   "april",    "may",      "june", "july",
                                        "august",  "september", "october", "november", "december", "am",   "pm"};
    static const char around[] = "0123456789 .,:/-";
    size_t begin = count_of(text, around), end = begin;
    while (end < text.bytes && isalpha((unsigned char)text.at[end])) {
        end++;
    }
    size_t letters = end - begin, after = count_of((struct hr_span){text.at + end, text.bytes - end}, around);
    for (size_t i = 0; begin + after > 0 && end + after == text.bytes && i < sizeof(words) / sizeof(words[0]); i++) {
        if ((letters >= 3 || letters == strlen(words[i])) && strncasecmp(text.at + begin, words[i], letters) == 0) {
            return true;
        }
    }
    return false;
}

/* True for a formula, and for what may be read as a number, a date or a truth value and written differently. */
static bool needs_apostrophe(struct hr_span text)
{
    if (count_of(text, "0123456789") == text.bytes) {
        return text.bytes > PLAIN_DIGITS_MAX || (text.bytes > 1 && text.at[0] == '0');
    }
    return count_of(text, "=+-@' \t\r\n") > 0 || is_date_in_words(text) ||
           (count_of(text, "0123456789.,($") > 0 && count_of(text, "0123456789.,:/+-()$% eE") == text.bytes) ||
           (text.bytes == 4 && strncasecmp(text.at, "true", 4) == 0) ||
           (text.bytes == 5 && strncasecmp(text.at, "false", 5) == 0);
}

void hr_key_print_csv(FILE *out, struct hr_span text)
{
    bool is_quoted = text.bytes > 0 && text.at[text.bytes - 1] == ' ';
    for (size_t i = 0; i < text.bytes; i++) {
        is_quoted |= strchr(",;\"\t\r\n", text.at[i]) != NULL;
    }
    (void)fprintf(out, "%s%s", is_quoted ? "\"" : "", needs_apostrophe(text) ? "'" : "");
    for (size_t i = 0; i < text.bytes; i++) {
        (void)fprintf(out, text.at[i] == '"' ? "\"%c" : "%c", text.at[i]);
    }
    (void)fputs(is_quoted ? "\"" : "", out);
}

static bool is_rounded_number(struct hr_span cell)
{
    size_t digits = count_of(cell, "0123456789.,");
    return digits > 0 && cell.bytes == digits + 4 && strncasecmp(cell.at + digits, "E+", 2) == 0;
}

/* --- cells --- */

static void add_cell(void *bytes, size_t count, void *out)
{
    const char *at = count > 0 ? bytes : "";
    for (; count >= 2 && memcmp(at, NO_BREAK_SPACE, 2) == 0; count -= 2) {
        at += 2;
    }
    while (count >= 2 && memcmp(at + count - 2, NO_BREAK_SPACE, 2) == 0) {
        count -= 2;
    }
    (void)fwrite(at, 1, count, out);
    (void)fputc('\0', out);
}

static void end_row(int terminator, void *out)
{
    (void)terminator;
    (void)fputc(ROW_END, out);
}

/* Returns how many bytes are well-formed CSV. `file` has the cells up to there, or none without memory. */
static size_t split(struct hr_span text, char delimiter, struct hr_key_file *file)
{
    struct csv_parser parser;
    hr_key_file_free(file);
    FILE *out = open_memstream(&file->cells, &file->bytes);
    if (out == NULL) {
        return 0;
    }
    (void)csv_init(&parser, CSV_STRICT | CSV_STRICT_FINI); /* it fails only for NULL */
    csv_set_delim(&parser, (unsigned char)delimiter);
    csv_set_blk_size(&parser, 1U << 20);
    size_t good = csv_parse(&parser, text.at, text.bytes, add_cell, end_row, out);
    good -= good == text.bytes && csv_fini(&parser, add_cell, end_row, out) != 0;
    csv_free(&parser);
    return fclose(out) == 0 ? good : 0;
}

/* False: the row has ended. */
static bool next_cell(struct hr_key_file *file, struct hr_span *ret_cell)
{
    if (file->next == file->bytes || file->cells[file->next] == ROW_END) {
        file->next += file->next < file->bytes;
        return false;
    }
    *ret_cell = hr_span_of(file->cells + file->next);
    file->next += ret_cell->bytes + 1;
    return true;
}

/* --- the header --- */

/* "API Key" and "apiKey" are spellings of api_key. */
static bool is_spelling(struct hr_span a, struct hr_span b)
{
    for (size_t i = 0, k = 0;; i++, k++) {
        i += count_of((struct hr_span){a.at + i, a.bytes - i}, " _-.");
        k += count_of((struct hr_span){b.at + k, b.bytes - k}, " _-.");
        if (i == a.bytes || k == b.bytes || tolower((unsigned char)a.at[i]) != tolower((unsigned char)b.at[k])) {
            return i == a.bytes && k == b.bytes;
        }
    }
}

static bool is_defined(const struct hr_key_schema *schema, const char *name)
{
    return hr_attribute_name_is_valid(hr_span_of(name)) &&
           memmem(schema->definitions.at, schema->definitions.bytes, name, strlen(name)) != NULL;
}

/* False: the heading names no attribute of the limits. */
static bool name_column(const struct hr_key_schema *schema, struct hr_span heading, struct hr_key_column *column)
{
    for (uint32_t i = 0; i < schema->key_count && !column->is_key; i++) {
        column->is_key = is_spelling(heading, schema->keys[i]);
        if (column->is_key) {
            heading = schema->keys[i];
        }
    }
    if (heading.bytes >= sizeof(column->name)) {
        return false;
    }
    memcpy(column->name, heading.at, heading.bytes);
    bool is_exact = column->is_key || is_defined(schema, column->name);
    for (char *at = column->name; !is_exact && *at != '\0'; at++) {
        *at = (char)(*at == ' ' ? '_' : tolower((unsigned char)*at));
    }
    return is_exact || is_defined(schema, column->name);
}

/* Reads rows up to and including the header. False: there is none near the top. */
static bool find_header(const struct hr_key_schema *schema, struct hr_key_file *file)
{
    bool has_key = false;
    for (uint32_t row = 0; row < TITLE_ROWS_MAX && !has_key; row++) {
        struct hr_span cell;
        for (file->width = file->column_count = 0; next_cell(file, &cell); file->width++) {
            struct hr_key_column column = {.position = file->width};
            if (file->column_count < HR_ATTRIBUTES_MAX && name_column(schema, cell, &column)) {
                file->columns[file->column_count++] = column;
                has_key |= column.is_key;
            }
        }
    }
    return has_key;
}

static bool has_unique_columns(const struct hr_key_file *file, struct hr_problem *problem)
{
    for (uint32_t i = 0; i < file->column_count; i++) {
        for (uint32_t k = 0; k < i; k++) {
            if (strcmp(file->columns[i].name, file->columns[k].name) == 0) {
                hr_problem_what(problem, "two columns are named %s", file->columns[i].name);
                return false;
            }
        }
    }
    return true;
}

static bool use_plain_keys(struct hr_span text, const struct hr_key_schema *schema, struct hr_key_file *file,
                           struct hr_problem *problem)
{
    bool has_columns = schema->of_plain_key.bytes == 0;
    struct hr_span cell;
    for (file->next = 0; !has_columns && file->next < file->bytes;) {
        for (uint32_t i = 0; next_cell(file, &cell); i++) {
            has_columns |= (i > 0 && cell.bytes > 0) || strpbrk(cell.at, ";\t") != NULL;
        }
    }
    if (has_columns && text.bytes > 0) {
        hr_problem_what(problem, "no header names the attribute of a key, such as %.*s: add one%s",
                        (int)schema->keys[0].bytes, schema->keys[0].at,
                        schema->of_plain_key.bytes == 0 ? ", or give --attribute"
                                                        : ", since there are several columns");
        return false;
    }
    file->next = 0;
    file->width = file->column_count = 1;
    file->columns[0] = (struct hr_key_column){.is_key = true};
    memcpy(file->columns[0].name, schema->of_plain_key.at, schema->of_plain_key.bytes);
    return true;
}

/* --- the file --- */

/* The delimiter is the first with which a header is found. A file without one is read with the last. */
static bool parse(struct hr_span text, const struct hr_key_schema *schema, struct hr_key_file *file,
                  struct hr_problem *problem)
{
    if (memchr(text.at, '\0', text.bytes) != NULL || memchr(text.at, ROW_END, text.bytes) != NULL) {
        hr_problem_what(problem, "this is not a text file: save it as CSV in UTF-8");
        return false;
    }
    bool has_header = false;
    size_t good = 0, line = 1;
    for (const char *delimiter = ",;\t|,"; *delimiter != '\0' && !has_header; delimiter++) {
        good = split(text, *delimiter, file);
        has_header = find_header(schema, file);
    }
    if (good == text.bytes) {
        return has_header ? has_unique_columns(file, problem) : use_plain_keys(text, schema, file, problem);
    }
    for (size_t i = 0; i < good; i++) {
        line += text.at[i] == '\n';
    }
    hr_problem_what(problem, "a quote in or before line %zu is not closed, or is inside a field without being doubled",
                    line);
    return false;
}

static uint32_t utf16_unit(struct hr_span text, size_t at)
{
    bool is_big_endian = text.at[0] == '\xfe';
    return (uint32_t)(uint8_t)text.at[at + !is_big_endian] << 8 | (uint8_t)text.at[at + is_big_endian];
}

/* The text begins with a byte order mark. The result is the caller's to free. NULL: the text is not UTF-16.
 * iconv would load a module of the machine's C library, which a static program cannot rely on. */
static char *from_utf16(struct hr_span text, size_t *ret_bytes)
{
    static const uint8_t first_bits[] = {0, 0xc0, 0xe0, 0xf0};
    char *utf8 = text.bytes % 2 == 0 ? malloc(2 * text.bytes) : NULL;
    size_t bytes = 0;
    for (size_t at = 2; utf8 != NULL && at < text.bytes; at += 2) {
        uint32_t code = utf16_unit(text, at);
        if (code >> 10 == 0x36 && at + 2 < text.bytes && utf16_unit(text, at + 2) >> 10 == 0x37) { /* surrogates */
            at += 2;
            code = 0x10000 + ((code & 0x3ff) << 10 | (utf16_unit(text, at) & 0x3ff));
        }
        int more = (code >= 0x80) + (code >= 0x800) + (code >= 0x10000);
        utf8[bytes++] = (char)(first_bits[more] | code >> 6 * more);
        while (more-- > 0) {
            utf8[bytes++] = (char)(0x80 | (code >> 6 * more & 0x3f));
        }
    }
    *ret_bytes = bytes;
    return utf8;
}

bool hr_key_file_parse(struct hr_span text, const struct hr_key_schema *schema, struct hr_key_file *ret_file,
                       struct hr_problem *ret_problem)
{
    size_t bytes = 0;
    bool is_utf16 = text.bytes >= 2 && (memcmp(text.at, "\xff\xfe", 2) == 0 || memcmp(text.at, "\xfe\xff", 2) == 0);
    char *converted = is_utf16 ? from_utf16(text, &bytes) : NULL;
    if (converted != NULL) {
        text = (struct hr_span){converted, bytes};
    }
    while (text.bytes >= 3 && memcmp(text.at, "\xef\xbb\xbf", 3) == 0) {
        text = (struct hr_span){text.at + 3, text.bytes - 3};
    }
    *ret_file = (struct hr_key_file){0};
    bool is_parsed = parse(text, schema, ret_file, ret_problem);
    free(converted);
    if (!is_parsed) {
        hr_key_file_free(ret_file);
    }
    return is_parsed;
}

void hr_key_file_free(struct hr_key_file *file)
{
    free(file->cells);
    *file = (struct hr_key_file){0};
}

/* --- rows --- */

/* A customer may be called Total, so only the last row of a table is suspected. */
static bool is_sum_row(const struct hr_key_file *file, struct hr_span key)
{
    bool is_sum = is_spelling(key, HR_SPAN("total")) || is_spelling(key, HR_SPAN("totals")) ||
                  is_spelling(key, HR_SPAN("grand total")) || is_spelling(key, HR_SPAN("sum"));
    for (size_t at = file->next; is_sum && at < file->bytes; at++) {
        is_sum = file->cells[at] == '\0' || file->cells[at] == ROW_END;
    }
    return is_sum && file->width > 1;
}

static const char *fault_of(const struct hr_key_file *file, const struct hr_key_row *row)
{
    bool has_key = false;
    for (uint32_t i = 0; i < file->column_count; i++) {
        has_key |= file->columns[i].is_key && row->values[i].bytes > 0;
        if (!hr_utf8_is_valid(row->values[i])) {
            return "a value is not UTF-8";
        }
        if (file->columns[i].is_key && is_rounded_number(row->values[i])) {
            return "a spreadsheet has rounded this key: format its column as text";
        }
        if (file->columns[i].is_key && is_sum_row(file, row->values[i])) {
            return "this looks like a row of totals: delete it, or move it up if it is a key";
        }
    }
    return has_key ? NULL : "the row has no key";
}

bool hr_key_file_next(struct hr_key_file *file, struct hr_key_row *ret_row)
{
    bool is_empty = true, is_too_wide = false;
    for (uint32_t i = 0; i < file->column_count; i++) {
        ret_row->values[i] = HR_SPAN("");
    }
    while (is_empty && file->next < file->bytes) {
        struct hr_span cell;
        for (uint32_t position = 0, column = 0; next_cell(file, &cell); position++) {
            is_empty &= cell.bytes == 0;
            is_too_wide |= position >= file->width && cell.bytes > 0;
            bool is_marked = cell.at[0] == '\'' && needs_apostrophe((struct hr_span){cell.at + 1, cell.bytes - 1});
            if (column < file->column_count && file->columns[column].position == position) {
                ret_row->values[column++] = (struct hr_span){cell.at + is_marked, cell.bytes - is_marked};
            }
        }
    }
    ret_row->fault = is_too_wide ? "the row has more fields than the header" : fault_of(file, ret_row);
    return !is_empty;
}
