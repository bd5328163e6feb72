#include <curses.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/client/client.h"
#include "cli/client/top.h"
#include "cli/commands.h"
#include "node/net/clock.h"
#include "node/text/json_stream.h"
#include "node/text/value_text.h"

#define PERIOD_MS 1000
#define ROWS_ONCE 20
#define ROWS_ABOVE 9 /* lines of a screen that are neither a limit nor a key */
#define ROWS_CAPS 3  /* ... and those around global limits */
#define ROWS_LIST 2  /* ... and those above each further list of keys */

static const struct hr_help help = {
    .before = "usage: headroom top [OPTION...]\n"
              "\n"
              "Shows a node's request rates, busiest limits and busiest counters, updated every second.\n"
              "It also lists the keys that were lately denied or are near a quota, from a bounded sample.\n"
              "A key shows the values of the node's safe_attributes. Any other value is a #, and a key\n"
              "without a safe value is a keyed hash. For each strict global cap it shows this\n"
              "region's base share and reserve per counter, the number of hot counters (those being\n"
              "rebalanced between regions), and their current, lent and borrowed shares. Pressing q\n"
              "quits.\n",
    .after = "Exit status: 0 done, 2 wrong usage, 3 the node did not answer.\n",
};

/* Where the node cannot be understood, that is as good as unreachable. */
static bool read_answer(struct hr_client *client, struct hr_span answer, struct hr_top_sample *sample,
                        enum hr_err (*read)(struct hr_span answer, struct hr_top_sample *sample))
{
    if (read(answer, sample) == HR_OK) {
        return true;
    }
    hr_problem_what(&client->problem, "cannot decode the node's answer");
    hr_problem_where(&client->problem, "%s", client->where);
    return false;
}

/* Not HR_CLIENT_ANSWERED: the client holds why. */
static enum hr_client_end take_sample(struct hr_client *client, struct hr_top_sample *ret_sample)
{
    static const struct hr_params none;
    struct hr_span answer;
    memset(ret_sample, 0, sizeof(*ret_sample));
    enum hr_client_end end = hr_client_call(client, HR_METHOD_STATUS, &none, &answer);
    if (end == HR_CLIENT_ANSWERED) {
        ret_sample->at_ms = hr_clock_steady() / HR_NS_PER_MS;
        if (!read_answer(client, answer, ret_sample, hr_top_read_status)) {
            return HR_CLIENT_UNREACHABLE;
        }
        end = hr_client_call(client, HR_METHOD_HOT_KEYS, &none, &answer);
    }
    if (end == HR_CLIENT_ANSWERED && !read_answer(client, answer, ret_sample, hr_top_read_hot_keys)) {
        return HR_CLIENT_UNREACHABLE;
    }
    return end;
}

static int show_once(struct hr_client *client)
{
    static struct hr_top_sample sample; /* too large for the stack */
    enum hr_client_end end = take_sample(client, &sample);
    if (end != HR_CLIENT_ANSWERED) {
        return hr_ask_fail(client, end);
    }
    hr_top_print(stdout, NULL, &sample, ROWS_ONCE);
    return HR_EXIT_DONE;
}

static int put_answer(struct hr_json *json, const char *key, struct hr_client *client, struct hr_span answer)
{
    return hr_json_value(json, key, answer) == HR_OK ? HR_EXIT_DONE : hr_ask_garbage(client);
}

static int show_json(struct hr_client *client)
{
    struct hr_span answer;
    int status = hr_ask_call(client, HR_METHOD_STATUS, NULL, &answer);
    if (status != HR_EXIT_DONE) {
        return status;
    }
    struct hr_json json = hr_json_stream(stdout);
    hr_json_begin_object(&json);
    status = put_answer(&json, "status", client, answer);
    if (status == HR_EXIT_DONE) {
        status = hr_ask_call(client, HR_METHOD_HOT_KEYS, NULL, &answer);
    }
    if (status == HR_EXIT_DONE) {
        status = put_answer(&json, "hot_keys", client, answer);
    }
    hr_json_end_object(&json);
    hr_json_end_line(&json);
    return status;
}

/* Each line is cut to the screen's width, and what lies below its last line is left out. */
static void draw(const struct hr_top_sample *before, const struct hr_top_sample *now)
{
    char *text = NULL;
    size_t bytes = 0;
    int caps = now->cap_count > 0, lists = (now->denied_count > 0) + (now->near_count > 0);
    int rows = (LINES - ROWS_ABOVE - caps * ROWS_CAPS - lists * ROWS_LIST) / (2 + caps + lists);
    FILE *out = open_memstream(&text, &bytes);
    if (out == NULL) {
        return;
    }
    hr_top_print(out, before, now, rows > 0 ? (uint32_t)rows : 0);
    erase();
    if (fclose(out) == 0) {
        int y = 0;
        for (char *line = text, *end; y < LINES && (end = strchr(line, '\n')) != NULL; line = end + 1, y++) {
            (void)mvaddnstr(y, 0, line, (int)(end - line) < COLS ? (int)(end - line) : COLS);
        }
    }
    free(text);
    (void)refresh();
}

/* Waits out the period. False: the user has had enough. A new size of the screen is drawn at once. */
static bool wait_for_key(int64_t until_ms, const struct hr_top_sample *before, const struct hr_top_sample *now)
{
    for (;;) {
        int64_t left_ms = until_ms - hr_clock_steady() / HR_NS_PER_MS;
        if (left_ms <= 0) {
            return true;
        }
        timeout((int)left_ms);
        errno = 0;
        int key = getch();
        if (key == 'q' || key == 'Q' || key == 3) {
            return false;
        }
        if (key == ERR && errno != 0 && errno != EINTR && errno != EAGAIN) {
            return false; /* the terminal is gone */
        }
        if (key == KEY_RESIZE) {
            draw(before, now);
        }
    }
}

/* Until q, or until the node does not answer. */
static enum hr_client_end show(struct hr_client *client)
{
    static struct hr_top_sample samples[2];
    const struct hr_top_sample *before = NULL;
    for (uint32_t i = 0;; i ^= 1) {
        enum hr_client_end end = take_sample(client, &samples[i]);
        if (end != HR_CLIENT_ANSWERED) {
            return end;
        }
        draw(before, &samples[i]);
        if (!wait_for_key(samples[i].at_ms + PERIOD_MS, before, &samples[i])) {
            return HR_CLIENT_ANSWERED;
        }
        before = &samples[i];
    }
}

static int show_live(struct hr_client *client)
{
    const char *terminal = getenv("TERM");
    if (isatty(STDIN_FILENO) != 1 || isatty(STDOUT_FILENO) != 1) {
        return hr_cmd_usage("top needs a terminal; --once does not");
    }
    SCREEN *screen = newterm(NULL, stdout, stdin);
    if (screen == NULL) {
        return hr_cmd_usage("the terminal \"%s\" is not known", terminal != NULL ? terminal : "");
    }
    (void)cbreak();
    (void)noecho();
    (void)keypad(stdscr, TRUE);
    (void)curs_set(0); /* not every terminal can hide it */
    enum hr_client_end end = show(client);
    (void)endwin();
    delscreen(screen);
    return end == HR_CLIENT_ANSWERED ? HR_EXIT_DONE : hr_ask_fail(client, end);
}

int hr_cmd_top(int argc, char **argv)
{
    struct hr_ask ask;
    struct hr_client client;
    bool once = false;
    const struct hr_option options[] = {
        {"once", NULL,
         "print one snapshot, with rates averaged since the node started; --json implies this and prints the node's "
         "raw status",
         .flag = &once},
        {0},
    };
    const struct hr_operands operands = hr_ask_parse(argc, argv, &help, options, &ask);
    if (operands.count > 0) {
        return hr_cmd_usage("top takes no argument, not %s", operands.at[0]);
    }
    int status = hr_ask_open(&ask, &client);
    if (status == HR_EXIT_DONE) {
        status = ask.json ? show_json(&client) : once ? show_once(&client) : show_live(&client);
        hr_client_close(&client);
    }
    return status;
}
