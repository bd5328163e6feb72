#include "node/daemon/signals_uv.h"

#include <signal.h>
#include <stdatomic.h>
#include <unistd.h>

void hr_signals_block_reloads(bool holds)
{
    sigset_t hangup;
    (void)sigemptyset(&hangup); /* none of these can fail */
    (void)sigaddset(&hangup, SIGHUP);
    (void)pthread_sigmask(holds ? SIG_BLOCK : SIG_UNBLOCK, &hangup, NULL);
}

static atomic_int early_stop; /* the signal; 0: none came */

static void note_early_stop(int number)
{
    atomic_store(&early_stop, number);
}

void hr_signals_defer_stops(void)
{
    const struct sigaction action = {.sa_handler = note_early_stop, .sa_flags = SA_RESTART};
    (void)sigaction(SIGTERM, &action, NULL); /* neither can fail */
    (void)sigaction(SIGINT, &action, NULL);
}

static void on_signal(uv_signal_t *handle, int number)
{
    struct hr_signals *signals = handle->data;
    if (number == SIGHUP) {
        hr_reload_ask(&signals->reload);
        hr_door_reload_ask(&signals->door_reload);
        return;
    }
    if (signals->control->is_draining) {
        _exit(1); /* a second signal stops the node at once */
    }
    hr_control_log(signals->control, HR_LOG_INFO, "draining", HR_LOG_FIELDS(hr_log_int("signal", number)));
    hr_shutdown_begin(&signals->shutdown, signals->control, signals->reload.loop);
}

bool hr_signals_open(struct hr_signals *signals)
{
    static const int numbers[3] = {SIGHUP, SIGTERM, SIGINT};
    hr_reload_start(&signals->reload);
    for (size_t i = 0; i < 3; i++) {
        if (uv_signal_init(signals->reload.loop, &signals->handles[i]) != 0) {
            return false;
        }
        signals->handles[i].data = signals;
        if (uv_signal_start(&signals->handles[i], on_signal, numbers[i]) != 0) {
            return false;
        }
    }
    signals->is_open = true;
    int number = atomic_load(&early_stop);
    return number == 0 || raise(number) == 0;
}

void hr_signals_close(struct hr_signals *signals)
{
    hr_signals_block_reloads(true);
    for (size_t i = 0; signals->is_open && i < 3; i++) {
        uv_close((uv_handle_t *)&signals->handles[i], NULL);
    }
}
