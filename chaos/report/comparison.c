#include "chaos/report/comparison.h"

#include <inttypes.h>

#include "chaos/report/page.h"

struct hr_comparison hr_comparison_total(struct hr_comparison_table table)
{
    struct hr_comparison total = {0};
    for (uint32_t i = 0; i < table.count; i++) {
        hr_comparison_add(&total, &table.rows[i]);
    }
    return total;
}

static void print_rows(struct hr_comparison_table table,
                       void (*print)(const char *phase, const struct hr_comparison *row, FILE *out), FILE *out)
{
    const struct hr_comparison total = hr_comparison_total(table);
    for (uint32_t i = 0; i < table.count; i++) {
        if (table.rows[i].decided > 0) {
            print(table.phases[i], &table.rows[i], out);
        }
    }
    print("total", &total, out);
}

static void print_text_row(const char *phase, const struct hr_comparison *row, FILE *out)
{
    (void)fprintf(out, "  %-7s %9" PRIu64 " %9" PRIu64 " %15" PRIu64 " %17" PRIu64 " %15" PRIu64 " %18" PRIu64 "\n",
                  phase, row->decided, row->admitted, row->central_admitted, row->wrongly_admitted, row->wrongly_denied,
                  row->denied_under_85);
}

void hr_comparison_print(struct hr_comparison_table table, FILE *out)
{
    (void)fputs("compared with a central limiter:\n"
                "  phase     decided  admitted  central admits  wrongly admitted  wrongly denied  denied under 85 %\n",
                out);
    print_rows(table, print_text_row, out);
}

static void print_html_row(const char *phase, const struct hr_comparison *row, FILE *out)
{
    const uint64_t cells[] = {row->decided,          row->admitted,       row->central_admitted,
                              row->wrongly_admitted, row->wrongly_denied, row->denied_under_85};
    (void)fprintf(out, "<tr><td>%s</td>", phase);
    hr_page_numbers(cells, sizeof(cells) / sizeof(cells[0]), out);
    (void)fputs("</tr>", out);
}

void hr_comparison_print_html(struct hr_comparison_table table, FILE *out)
{
    static const char *const columns[] = {
        "Phase",           ">Decided",          ">Admitted", ">Central admits", ">Wrongly admitted",
        ">Wrongly denied", ">Denied under 85 %"};
    (void)fputs("<h2>Compared with a central limiter</h2><p class=\"soft\" style=\"margin-bottom:10px\">"
                "One exact limiter decides the same requests. "
                "Differences are net for each key and phase. The last column counts denials by counters that had "
                "never been above 85 % of their limit.</p>",
                out);
    hr_page_table("central", columns, sizeof(columns) / sizeof(columns[0]), out);
    print_rows(table, print_html_row, out);
    hr_page_table_end(out);
}

static void print_json_fields(const struct hr_comparison *row, FILE *out)
{
    (void)fprintf(out,
                  "\"decided\":%" PRIu64 ",\"admitted\":%" PRIu64 ",\"central_admitted\":%" PRIu64
                  ",\"wrongly_admitted\":%" PRIu64 ",\"wrongly_denied\":%" PRIu64 ",\"denied_under_85\":%" PRIu64,
                  row->decided, row->admitted, row->central_admitted, row->wrongly_admitted, row->wrongly_denied,
                  row->denied_under_85);
}

void hr_comparison_print_json(struct hr_comparison_table table, FILE *out)
{
    const struct hr_comparison total = hr_comparison_total(table);
    const char *separator = "";
    (void)fputs("\"central\":{", out);
    print_json_fields(&total, out);
    (void)fputs(",\"phases\":[", out);
    for (uint32_t i = 0; i < table.count; i++) {
        if (table.rows[i].decided > 0) {
            (void)fprintf(out, "%s{\"phase\":\"%s\",", separator, table.phases[i]);
            print_json_fields(&table.rows[i], out);
            (void)fputc('}', out);
            separator = ",";
        }
    }
    (void)fputs("]}", out);
}
