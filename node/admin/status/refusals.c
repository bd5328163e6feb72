#include "node/admin/admin.h"
#include "node/admin/status/status.h"

/* A node that is refused tries again within 3 s. */
#define RECENT_NS (10 * HR_NS_PER_S)

#define SECRET HR_TLS_FAULTS
#define CLUSTER (HR_TLS_FAULTS + 1)

/* The most telling first. Refused packets are logged by cluster_log.c, so they have no `why`. */
static const struct {
    unsigned cause;
    const char *why, *advice;
} causes[HR_REFUSAL_CAUSES] = {
    {SECRET, NULL,
     "Packets of another node fail authentication. Give all nodes the same cluster.secret_file and "
     "cluster.auth_key_files."},
    {CLUSTER, NULL, "Packets come from another cluster. Give all nodes the same cluster.name."},
    {HR_TLS_FAULT_OTHER_CA, "a node's certificate is not signed by this node's cluster.tls.ca",
     "Another node's certificate is not signed by this node's cluster.tls.ca. Give all nodes the same CA, and "
     "certificates from it."},
    {HR_TLS_FAULT_EXPIRED, "a node's certificate or its CA has expired or is not valid yet",
     "Another node's certificate or its CA has expired or is not valid yet. Renew it, or correct the clocks: "
     "docs/operate/runbook/secrets.md."},
    {HR_TLS_FAULT_CLEARTEXT, "a node sends cleartext, and this node requires TLS",
     "Another node sends cleartext, and this node requires TLS. Give all nodes cluster.tls."},
    {HR_TLS_FAULT_UNEXPECTED, "a node uses TLS, and this node has no cluster.tls",
     "Another node uses TLS, and this node does not. Give all nodes cluster.tls."},
    {HR_TLS_FAULT_OUTBOUND,
     "a handshake that this node began has failed: one side may have another CA, an expired certificate or no TLS",
     "TLS handshakes with another node fail. If it runs, look for tls_refused in its log: one side has another CA, an "
     "expired certificate or no cluster.tls."},
    {HR_TLS_FAULT_CUT, "a handshake that this node began has failed: the connection was closed or timed out",
     "TLS handshakes with another node fail, because the connection is closed or times out. Start that node. If it "
     "runs, read its log, and check its load and any proxy in between."},
    {HR_TLS_FAULT_INBOUND, "a handshake has failed, or its client has no usable certificate", NULL},
};

static uint64_t count_of(const struct hr_core *first, const struct hr_worker_traffic *traffic, unsigned cause)
{
    return cause < HR_TLS_FAULTS ? traffic->tls_faults[cause]
                                 : hr_core_refused(first, cause == SECRET ? HR_REFUSED_SECRET : HR_REFUSED_CLUSTER);
}

void hr_refusals_turn(struct hr_control *control, hr_ns now)
{
    if (now < control->refusals.look_at) {
        return;
    }
    control->refusals.look_at = now + HR_CLUSTER_LOOK_NS;
    const struct hr_worker_traffic traffic = hr_worker_traffic(control->workers[0]);
    for (unsigned i = 0; i < HR_REFUSAL_CAUSES; i++) {
        struct hr_refusal_cause *one = &control->refusals.causes[i];
        uint64_t count = count_of(control->cores[0], &traffic, causes[i].cause);
        if (count > one->count) {
            one->recent_until = now + RECENT_NS;
        }
        one->count = count;
        if (causes[i].why != NULL && count > one->logged && now >= one->quiet_until) {
            hr_control_log(control, HR_LOG_WARN, "tls_refused",
                           HR_LOG_FIELDS(hr_log_text("why", hr_span_of(causes[i].why)),
                                         hr_log_uint("count", count - one->logged)));
            one->logged = count;
            one->quiet_until = now + HR_CLUSTER_LOG_NS;
        }
    }
}

const char *hr_refusals_advice(const struct hr_control *control, hr_ns now)
{
    for (unsigned i = 0; i < HR_REFUSAL_CAUSES; i++) {
        if (causes[i].advice != NULL && now < control->refusals.causes[i].recent_until) {
            return causes[i].advice;
        }
    }
    return NULL;
}
