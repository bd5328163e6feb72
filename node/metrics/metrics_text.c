#include "node/metrics/metrics_text.h"

#include "node/metrics/metrics_limits.h"
#include "node/metrics/metrics_writer.h"

static void put_seconds(struct hr_metrics_writer *writer, const char *name, const char *help, uint64_t ns)
{
    hr_metrics_family(writer, name, help);
    hr_metrics_begin(writer, name);
    hr_metrics_decimal_value(writer, hr_metrics_seconds(ns));
}

static void put_tallies(struct hr_metrics_writer *writer, const char *name, const char *help, const char *label,
                        const struct hr_metrics_tallies *tallies)
{
    hr_metrics_family(writer, name, help);
    for (uint32_t i = 0; i < tallies->count; i++) {
        hr_metrics_labelled(writer, name, label, tallies->at[i].name, tallies->at[i].count);
    }
}

static void put_histogram(struct hr_metrics_writer *writer, const char *name, const char *help,
                          const struct hr_histogram *histogram)
{
    hr_metrics_histogram_family(writer, name, help);
    hr_metrics_histogram(writer, &(struct hr_metrics_histogram){.name = name,
                                                                .bounds = hr_histogram_bounds_ns,
                                                                .between = histogram->between,
                                                                .bound_count = HR_HISTOGRAM_BOUNDS,
                                                                .count = histogram->count,
                                                                .sum = histogram->sum_ns,
                                                                .places = 9});
}

static void put_build(struct hr_metrics_writer *writer, const struct hr_metrics_source *source)
{
    hr_metrics_family(writer, "headroom_build_info", "Always 1; the label tells the version that runs.");
    hr_metrics_labelled(writer, "headroom_build_info", "version", source->version, 1);
    hr_metrics_family(writer, "headroom_node_info", "Always 1; the labels name the node.");
    hr_metrics_begin(writer, "headroom_node_info");
    hr_metrics_label(writer, "region", source->region);
    hr_metrics_label(writer, "node", source->node);
    hr_metrics_value(writer, 1);
    put_seconds(writer, "headroom_start_timestamp_seconds", "Unix time at which the node started.",
                source->started_at_unix_ns);
}

static void put_decisions(struct hr_metrics_writer *writer, const struct hr_metrics_source *source)
{
    const struct hr_metrics_tally answers[] = {{HR_SPAN("allowed"), source->allowed},
                                               {HR_SPAN("denied"), source->denied}};
    put_tallies(writer, "headroom_answers_total", "Requests that were decided on this node, by their answer.", "result",
                &(struct hr_metrics_tallies){answers, 2});
    hr_metrics_single(writer, "headroom_degraded_decisions_total",
                      "Decisions made without the final answer of a counter's owner, mostly by on_unavailable.",
                      source->degraded);
    hr_metrics_single(writer, "headroom_overload_refusals_total", "Requests that were refused for overload.",
                      source->overload_refusals);
    put_histogram(writer, "headroom_decision_duration_seconds",
                  "How long requests took from their arrival to their answer.", source->decisions);
}

static void put_requests(struct hr_metrics_writer *writer, const struct hr_metrics_source *source)
{
    put_tallies(writer, "headroom_requests_total", "RPC requests, by method.", "method", &source->methods);
    put_tallies(writer, "headroom_errors_total", "RPC requests answered by an error, by its code.", "code",
                &source->errors);
}

static void put_pools(struct hr_metrics_writer *writer, const struct hr_metrics_memory *memory)
{
    hr_metrics_family(writer, "headroom_pool_used_ratio", "How full a memory pool is, at its fullest worker.");
    for (uint32_t i = 0; i < memory->pool_count; i++) {
        hr_metrics_begin(writer, "headroom_pool_used_ratio");
        hr_metrics_label(writer, "pool", memory->pools[i].name);
        uint32_t percent = memory->pools[i].percent;
        const char ratio[] = {(char)('0' + percent / 100), '.', (char)('0' + percent / 10 % 10),
                              (char)('0' + percent % 10)};
        hr_metrics_text_value(writer, (struct hr_span){ratio, sizeof(ratio)});
    }
}

static void put_memory(struct hr_metrics_writer *writer, const struct hr_metrics_source *source)
{
    hr_metrics_single(writer, "headroom_counters", "Counters held in memory.", source->counters.used);
    hr_metrics_single(writer, "headroom_counters_max", "Room for counters.", source->counters.max);
    hr_metrics_single(writer, "headroom_leases", "Leases of concurrency limits that are held.", source->leases.used);
    hr_metrics_single(writer, "headroom_leases_max", "Room for leases.", source->leases.max);
    hr_metrics_single(writer, "headroom_log_blocks", "Blocks that sliding logs use.", source->log_blocks.used);
    hr_metrics_single(writer, "headroom_log_blocks_max", "Room for blocks of sliding logs.", source->log_blocks.max);
    hr_metrics_single(writer, "headroom_left_out_total",
                      "Counters and leases that other nodes handed over or copied, and for which there was no room.",
                      source->left_out);
    hr_metrics_single(writer, "headroom_copies_missing",
                      "Partitions of which this node is the standby, but has no room for a copy.",
                      source->memory.copies_missing);
    hr_metrics_single(writer, "headroom_dormant_counters", "Counters that are kept although their limit is gone.",
                      source->memory.dormant);
    hr_metrics_single(writer, "headroom_dormant_dropped_total", "Dormant counters for which there was no room.",
                      source->memory.dormant_dropped);
    hr_metrics_single(writer, "headroom_replies_bytes", "Answers kept for retries with the same id.",
                      source->replies.used);
    hr_metrics_single(writer, "headroom_replies_max_bytes", "Room for answers kept.", source->replies.max);
    hr_metrics_single(writer, "headroom_replies_evicted_total",
                      "Answers that were dropped early for lack of room, so that a retry would be charged again.",
                      source->replies_evicted);
    put_pools(writer, &source->memory);
}

static void put_journal(struct hr_metrics_writer *writer, const struct hr_metrics_journal *journal)
{
    hr_metrics_single(writer, "headroom_journal_entries", "Charges, refunds and releases that wait for their owner.",
                      journal->entries);
    put_seconds(writer, "headroom_journal_age_seconds", "Age of the oldest entry of the journal.", journal->age_ns);
    hr_metrics_single(writer, "headroom_journal_dropped_total", "Units that found no room in the journal.",
                      journal->dropped);
}

static void put_store(struct hr_metrics_writer *writer, const struct hr_metrics_store *store)
{
    put_seconds(writer, "headroom_store_lag_seconds", "Age of the oldest change that is not committed to disk.",
                store->lag_ns);
    put_seconds(writer, "headroom_store_stall_seconds", "Age of the running commit to disk if it is over 5 s, else 0.",
                store->stall_ns);
    put_histogram(writer, "headroom_store_commit_duration_seconds", "How long commits to disk took.", store->commits);
    hr_metrics_single(writer, "headroom_store_failures_total", "Commits to disk that failed.", store->failures);
    hr_metrics_single(writer, "headroom_store_damaged_records", "Records that were found damaged at start.",
                      store->damaged_records);
    hr_metrics_single(writer, "headroom_store_damaged_bytes", "Bytes of the records that were found damaged at start.",
                      store->damaged_bytes);
    hr_metrics_single(writer, "headroom_store_map_bytes", "Bytes that the store has grown to.", store->map_bytes);
    hr_metrics_single(writer, "headroom_store_map_max_bytes", "Bytes that the store may use.", store->map_bytes_max);
}

static void put_reload(struct hr_metrics_writer *writer, const struct hr_metrics_reload *reload)
{
    hr_metrics_single(writer, "headroom_limits_last_reload_successful",
                      "1 if the last load of the limits succeeded, 0 if it was refused.", reload->is_ok);
    put_seconds(writer, "headroom_limits_last_reload_success_timestamp_seconds",
                "Unix time of the last load of the limits that succeeded.", reload->ok_at_unix_ns);
    hr_metrics_single(writer, "headroom_limits_loaded", "Limits in force.", reload->limits_loaded);
}

static void put_log(struct hr_metrics_writer *writer, const struct hr_metrics_source *source)
{
    const struct hr_metrics_tally entries[] = {{HR_SPAN("written"), source->audit_written},
                                               {HR_SPAN("lost"), source->audit_lost}};
    put_tallies(writer, "headroom_audit_entries_total", "Entries of the decision log that were written, or lost.",
                "result", &(struct hr_metrics_tallies){entries, 2});
    hr_metrics_single(writer, "headroom_log_lines_lost_total", "Log lines that standard error did not take.",
                      source->log_losses);
}

static void put_listeners(struct hr_metrics_writer *writer, const struct hr_metrics_listener *listeners, uint32_t count)
{
    hr_metrics_family(writer, "headroom_connections", "Open connections, by listener.");
    for (uint32_t i = 0; i < count; i++) {
        hr_metrics_labelled(writer, "headroom_connections", "listener", listeners[i].name, listeners[i].open);
    }
    hr_metrics_family(writer, "headroom_connections_accepted_total", "Connections accepted, by listener.");
    for (uint32_t i = 0; i < count; i++) {
        hr_metrics_labelled(writer, "headroom_connections_accepted_total", "listener", listeners[i].name,
                            listeners[i].accepted);
    }
    hr_metrics_family(writer, "headroom_connections_refused_total",
                      "Connections closed at once for lack of room, by listener.");
    for (uint32_t i = 0; i < count; i++) {
        hr_metrics_labelled(writer, "headroom_connections_refused_total", "listener", listeners[i].name,
                            listeners[i].refused);
    }
    hr_metrics_family(writer, "headroom_listener_requests_total", "Requests of clients, by listener.");
    for (uint32_t i = 0; i < count; i++) {
        hr_metrics_labelled(writer, "headroom_listener_requests_total", "listener", listeners[i].name,
                            listeners[i].requests);
    }
}

static void put_members(struct hr_metrics_writer *writer, const struct hr_metrics_source *source)
{
    put_tallies(writer, "headroom_members", "Nodes of the cluster, of all regions, by their state.", "state",
                &source->members);
    hr_metrics_single(writer, "headroom_members_view", "Rises with each change of the members.", source->view);
    hr_metrics_single(writer, "headroom_clock_off_seconds",
                      "Offset of this machine's clock from its region's; 0 if under an hour.", source->clock_off_s);
    if (source->region_clocks.count > 0) {
        put_tallies(writer, "headroom_region_clock_off_seconds",
                    "Offset of a region's clocks from the time of this node's region; 0 if under 10 s.", "clock_region",
                    &source->region_clocks);
    }
}

static void put_shards(struct hr_metrics_writer *writer, const struct hr_metrics_source *source)
{
    hr_metrics_family(writer, "headroom_shard_decisions_total", "Requests that were decided, by worker.");
    for (uint32_t i = 0; i < source->shard_count; i++) {
        hr_metrics_begin(writer, "headroom_shard_decisions_total");
        hr_metrics_decimal_label(writer, "shard", (struct hr_metrics_decimal){i, 0});
        hr_metrics_value(writer, source->shards[i].decisions);
    }
    hr_metrics_family(writer, "headroom_shard_partitions",
                      "Partitions that a worker answers for, of the region's 4096.");
    for (uint32_t i = 0; i < source->shard_count; i++) {
        hr_metrics_begin(writer, "headroom_shard_partitions");
        hr_metrics_decimal_label(writer, "shard", (struct hr_metrics_decimal){i, 0});
        hr_metrics_value(writer, source->shards[i].partitions);
    }
    hr_metrics_family(writer, "headroom_partition_imbalance_ratio",
                      "Partitions of this node over its fair share by weight; 1 is even.");
    hr_metrics_begin(writer, "headroom_partition_imbalance_ratio");
    hr_metrics_decimal_value(writer, (struct hr_metrics_decimal){source->imbalance_permille, 3});
}

static void put_hot(struct hr_metrics_writer *writer, const struct hr_metrics_hot *hot)
{
    const struct hr_metrics_tally units[] = {{HR_SPAN("advanced"), hot->issued},
                                             {HR_SPAN("returned"), hot->returned},
                                             {HR_SPAN("lost"), hot->lost},
                                             {HR_SPAN("spent"), hot->spent}};
    hr_metrics_single(writer, "headroom_hot_counters", "Counters of this node of which other nodes hold blocks.",
                      hot->counters);
    hr_metrics_single(writer, "headroom_hot_blocks", "Blocks of other nodes' counters that this node holds.",
                      hot->blocks);
    put_tallies(writer, "headroom_hot_units_total",
                "Units of blocks that this node advanced to others, and what became of them.", "event",
                &(struct hr_metrics_tallies){units, sizeof(units) / sizeof(units[0])});
}

static void put_staleness(struct hr_metrics_writer *writer, struct hr_span region, struct hr_span cap, hr_ns age_ns)
{
    if (age_ns >= 0) {
        hr_metrics_begin(writer, "headroom_global_staleness_seconds");
        hr_metrics_label(writer, "peer_region", region);
        hr_metrics_label(writer, "cap", cap);
        hr_metrics_decimal_value(writer, hr_metrics_seconds((uint64_t)age_ns));
    }
}

static void put_link(struct hr_metrics_writer *writer, struct hr_span region, struct hr_span direction, bool is_down)
{
    hr_metrics_begin(writer, "headroom_link_down");
    hr_metrics_label(writer, "peer_region", region);
    hr_metrics_label(writer, "direction", direction);
    hr_metrics_value(writer, is_down);
}

static void put_regions(struct hr_metrics_writer *writer, const struct hr_metrics_region *regions, uint32_t count)
{
    hr_metrics_family(writer, "headroom_region_word_age_seconds",
                      "Time since another region was last heard about global limits.");
    for (uint32_t i = 0; i < count; i++) {
        if (regions[i].contact_age_ns >= 0) {
            hr_metrics_begin(writer, "headroom_region_word_age_seconds");
            hr_metrics_label(writer, "region", regions[i].name);
            hr_metrics_decimal_value(writer, hr_metrics_seconds((uint64_t)regions[i].contact_age_ns));
        }
    }
    hr_metrics_family(writer, "headroom_region_live_nodes",
                      "Nodes of another region that are alive or only suspected.");
    for (uint32_t i = 0; i < count; i++) {
        if (regions[i].is_expected) {
            hr_metrics_labelled(writer, "headroom_region_live_nodes", "peer_region", regions[i].name,
                                regions[i].live_nodes);
        }
    }
    hr_metrics_family(writer, "headroom_link_down",
                      "1 while packets from or to another region have to go through a third.");
    for (uint32_t i = 0; i < count; i++) {
        put_link(writer, regions[i].name, HR_SPAN("inbound"), regions[i].is_inbound_down);
        put_link(writer, regions[i].name, HR_SPAN("outbound"), regions[i].is_outbound_down);
    }
    hr_metrics_family(writer, "headroom_global_staleness_seconds",
                      "Age of the newest report from another region about global limits that are in use.");
    for (uint32_t i = 0; i < count; i++) {
        if (regions[i].is_expected) {
            put_staleness(writer, regions[i].name, HR_SPAN("strict"), regions[i].strict_age_ns);
            put_staleness(writer, regions[i].name, HR_SPAN("loose"), regions[i].loose_age_ns);
        }
    }
}

static void put_signals(struct hr_metrics_writer *writer, const struct hr_metrics_signal *signals, uint32_t count)
{
    static const char *const states[] = {[HR_METRICS_CLOSED] = "closed",
                                         [HR_METRICS_OPEN] = "open",
                                         [HR_METRICS_HALF_OPEN] = "half_open",
                                         [HR_METRICS_FRESH] = "fresh",
                                         [HR_METRICS_STALE] = "stale"};
    hr_metrics_family(writer, "headroom_signal_state",
                      "1 for the state of a breaker (closed, open, half_open) or of a gauge (fresh, stale), else 0.");
    for (uint32_t i = 0; i < count; i++) {
        for (enum hr_metrics_signal_state state = HR_METRICS_CLOSED; state <= HR_METRICS_STALE; state++) {
            if ((state >= HR_METRICS_FRESH) == (signals[i].state >= HR_METRICS_FRESH)) {
                hr_metrics_begin(writer, "headroom_signal_state");
                hr_metrics_label(writer, "signal", hr_span_of(signals[i].name));
                hr_metrics_label(writer, "state", hr_span_of(states[state]));
                hr_metrics_value(writer, state == signals[i].state);
            }
        }
    }
    hr_metrics_family(writer, "headroom_signal_value", "The value of a gauge signal, unless it is stale.");
    for (uint32_t i = 0; i < count; i++) {
        if (signals[i].state == HR_METRICS_FRESH) {
            hr_metrics_begin(writer, "headroom_signal_value");
            hr_metrics_label(writer, "signal", hr_span_of(signals[i].name));
            hr_metrics_text_value(writer, hr_span_of(signals[i].value));
        }
    }
}

static void put_loose(struct hr_metrics_writer *writer, const struct hr_metrics_loose *loose)
{
    hr_metrics_single(writer, "headroom_loose_partitioned", "1 while on_partition applies, else 0.",
                      loose->is_partitioned);
    hr_metrics_single(writer, "headroom_loose_counters", "Counters of loose caps, standby copies included.",
                      loose->counters);
    hr_metrics_single(writer, "headroom_loose_backlog", "Usage reports that are due, or wait for a link.",
                      loose->backlog);
    hr_metrics_single(writer, "headroom_loose_reports_sent_total", "Usage reports sent to other regions.", loose->sent);
    hr_metrics_single(writer, "headroom_loose_reports_received_total", "Usage reports accepted.", loose->received);
    hr_metrics_single(writer, "headroom_loose_reports_failed_total", "Sent reports that were lost or rejected.",
                      loose->failed);
    hr_metrics_single(writer, "headroom_loose_sent_bytes_total", "Bytes of messages with usage reports.",
                      loose->sent_bytes);
}

static void put_report_ages(struct hr_metrics_writer *writer, const struct hr_metrics_region *regions, uint32_t count)
{
    hr_metrics_family(writer, "headroom_loose_report_age_seconds",
                      "How long the oldest usage report of a class has waited for the link to another region.");
    for (uint32_t i = 0; i < count; i++) {
        for (enum hr_usage_class priority = 0; priority < HR_USAGE_CLASSES; priority++) {
            hr_metrics_begin(writer, "headroom_loose_report_age_seconds");
            hr_metrics_label(writer, "peer_region", regions[i].name);
            hr_metrics_label(writer, "class", hr_span_of(hr_usage_class_name(priority)));
            hr_metrics_decimal_value(writer, hr_metrics_seconds((uint64_t)regions[i].report_age_ns[priority]));
        }
    }
}

static void put_health(struct hr_metrics_writer *writer, const struct hr_metrics_health *health)
{
    hr_metrics_single(writer, "headroom_has_majority", "1 if this node is part of a majority of its region.",
                      health->has_majority);
    hr_metrics_single(writer, "headroom_ready", "1 if /readyz answers 200.", health->is_ready);
    hr_metrics_single(writer, "headroom_limits_overruled", "Limits of the file that a put or a delete overrules.",
                      health->overruled_limits);
    put_tallies(writer, "headroom_certificate_expiry_timestamp_seconds",
                "When a certificate in use, or its CA, expires.", "listener", &health->certificates);
    put_tallies(writer, "headroom_disagreeing_nodes",
                "Running nodes whose strict caps, loose caps or regions differ from this node's.", "about",
                &health->dissenters);
    put_tallies(writer, "headroom_problems", "Problems that headroom status names on this node.", "kind",
                &health->problems);
}

size_t hr_metrics_write(const struct hr_metrics_source *source, size_t room, char *ret_text)
{
    struct hr_metrics_writer writer = {.at = ret_text, .room = room};
    put_build(&writer, source);
    put_decisions(&writer, source);
    hr_metrics_write_limits(&writer, source);
    put_requests(&writer, source);
    put_memory(&writer, source);
    put_store(&writer, &source->store);
    put_journal(&writer, &source->journal);
    put_reload(&writer, &source->reload);
    put_log(&writer, source);
    put_listeners(&writer, source->listeners, source->listener_count);
    put_tallies(&writer, "headroom_connections_closed_total", "Connections that the node closed, by reason.", "reason",
                &source->closed);
    hr_metrics_single(&writer, "headroom_files_last_reload_successful",
                      "0 while a reload of tokens, certificates or Envoy's config stands refused, else 1.",
                      !source->has_door_fault);
    put_health(&writer, &source->health);
    put_members(&writer, source);
    put_shards(&writer, source);
    put_hot(&writer, &source->hot);
    if (source->region_count > 0) {
        put_regions(&writer, source->regions, source->region_count);
    }
    if (source->signal_count > 0) {
        put_signals(&writer, source->signals, source->signal_count);
    }
    if (source->loose.is_active) {
        put_loose(&writer, &source->loose);
        put_report_ages(&writer, source->regions, source->region_count);
    }
    return writer.wanted;
}
