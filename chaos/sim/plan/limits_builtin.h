/* Built-in limits: one of each algorithm, and of each durability, for runs that are given no limits file.
 *
 * Thread: any. Memory: static. */
#ifndef HR_CHAOS_SIM_PLAN_LIMITS_BUILTIN_H
#define HR_CHAOS_SIM_PLAN_LIMITS_BUILTIN_H

#include "base/span.h"

/* As a limits file has it. */
extern const struct hr_span hr_limits_builtin;

/* Global caps, and a few limits of each region beside them. */
extern const struct hr_span hr_limits_builtin_caps;

/* Loose global caps per customer, one of each family of algorithms. */
extern const struct hr_span hr_limits_builtin_loose;

/* Long quotas of each scope, which a short run spends in part, and buckets that wrong files change. */
extern const struct hr_span hr_limits_builtin_quotas;

/* The policy language: lists, rules, costs, overrides, penalties, a canary and a retry budget. */
extern const struct hr_span hr_limits_builtin_policy;

#endif
