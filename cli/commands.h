/* The commands of `headroom`, each the `run` of a struct hr_command. */
#ifndef HR_CLI_COMMANDS_H
#define HR_CLI_COMMANDS_H

#include "node/text/options.h"

int hr_cmd_audit(int argc, char **argv);
int hr_cmd_backup(int argc, char **argv);
int hr_cmd_bench(int argc, char **argv);
int hr_cmd_charge(int argc, char **argv);
int hr_cmd_check(int argc, char **argv);
int hr_cmd_config(int argc, char **argv);
int hr_cmd_connection(int argc, char **argv);
int hr_cmd_explain(int argc, char **argv);
int hr_cmd_gateway(int argc, char **argv);
int hr_cmd_incidents(int argc, char **argv);
int hr_cmd_init(int argc, char **argv);
int hr_cmd_limits(int argc, char **argv);
int hr_cmd_lists(int argc, char **argv);
int hr_cmd_local(int argc, char **argv);
int hr_cmd_members(int argc, char **argv);
int hr_cmd_override(int argc, char **argv);
int hr_cmd_peek(int argc, char **argv);
int hr_cmd_refund(int argc, char **argv);
int hr_cmd_region(int argc, char **argv);
int hr_cmd_release(int argc, char **argv);
int hr_cmd_reload(int argc, char **argv);
int hr_cmd_renew(int argc, char **argv);
int hr_cmd_replay(int argc, char **argv);
int hr_cmd_report_status(int argc, char **argv);
int hr_cmd_reset(int argc, char **argv);
int hr_cmd_restore(int argc, char **argv);
int hr_cmd_show_usage(int argc, char **argv);
int hr_cmd_signals(int argc, char **argv);
int hr_cmd_status(int argc, char **argv);
int hr_cmd_test(int argc, char **argv);
int hr_cmd_token(int argc, char **argv);
int hr_cmd_top(int argc, char **argv);

#endif
