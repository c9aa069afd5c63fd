// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/top/top_screen.h"

#include <curses.h>
#include <json-c/json.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/memory.h"
#include "fs/tool/top/top_draw.h"
#include "fs/tool/top/top_sample.h"
#include "fs/tool/top/top_state.h"

enum { FIRST_INTERVAL_MS = 1000, ESCAPE_DELAY_MS = 50 };

// --- the sampling thread: answers each byte on its socket with a pointer to a sample -------------

struct sampling {
    struct top_sampler *sampler;
    int socket;
};

static void *take_samples(void *argument)
{
    struct sampling *sampling = argument;
    char request;
    while (recv(sampling->socket, &request, 1, 0) == 1) {
        void *sample = top_sample_take(sampling->sampler);
        if (send(sampling->socket, &sample, sizeof(sample), MSG_NOSIGNAL) < 0)
            json_object_put(sample);
    }
    close(sampling->socket);
    top_sampler_deinit(sampling->sampler);
    free(sampling->sampler);
    free(sampling);
    return NULL;
}

// The thread ends when the socket that is returned is closed. Quitting does not wait for it.
static int start_sampling(struct top_sampler *sampler)
{
    int ends[2];
    sigset_t all, before;
    pthread_t thread;
    CHECK(socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) == 0);
    struct sampling *sampling = memory_new(sizeof(*sampling));
    *sampling = (struct sampling){sampler, ends[1]};
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    CHECK(pthread_create(&thread, NULL, take_samples, sampling) == 0);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    pthread_detach(thread);
    return ends[0];
}

// --- signals -------------------------------------------------------------------------------------

// endwin is not async-signal-safe, but the process is lost either way.
static void on_crash(int number)
{
    endwin(); // NOLINT(bugprone-signal-handler,cert-sig30-c)
    raise(number);
}

// Ctrl-Z is left to curses, which restores the terminal before it stops the process.
static int watch_signals(sigset_t *watched)
{
    static const int handled[] = {SIGINT,  SIGTERM, SIGHUP,  SIGQUIT,
                                  SIGUSR1, SIGUSR2, SIGALRM, SIGWINCH};
    static const int crashes[] = {SIGABRT, SIGSEGV, SIGBUS};
    const struct sigaction action = {.sa_handler = on_crash, .sa_flags = (int)SA_RESETHAND};
    sigemptyset(watched);
    for (size_t i = 0; i < sizeof(handled) / sizeof(handled[0]); i++)
        sigaddset(watched, handled[i]);
    for (size_t i = 0; i < sizeof(crashes) / sizeof(crashes[0]); i++)
        sigaction(crashes[i], &action, NULL);
    pthread_sigmask(SIG_BLOCK, watched, NULL);
    int signals = signalfd(-1, watched, SFD_CLOEXEC);
    CHECK(signals >= 0);
    return signals;
}

// The signal that ends the program, or 0.
static int take_signal(int signals)
{
    struct signalfd_siginfo info;
    struct winsize size;
    if (read(signals, &info, sizeof(info)) != sizeof(info))
        return 0;
    if (info.ssi_signo != SIGWINCH)
        return (int)info.ssi_signo;
    if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0)
        resizeterm(size.ws_row, size.ws_col);
    clearok(curscr, TRUE);
    return 0;
}

// --- the loop ------------------------------------------------------------------------------------

static void take_keys(struct top_state *state)
{
    wint_t key;
    for (int kind; !state->has_quit && (kind = get_wch(&key)) != ERR;) {
        if (kind == OK && key == '\f')
            clearok(curscr, TRUE);
        else
            top_state_press(state, key, kind == KEY_CODE_YES);
    }
}

static void take_sample(struct top_state *state, int sampling)
{
    void *sample = NULL;
    CHECK(recv(sampling, &sample, sizeof(sample), 0) == sizeof(sample));
    if (state->is_paused)
        json_object_put(sample);
    else
        top_state_add_sample(state, sample);
}

// -1: none is due. The first rates come soon, whatever the interval.
static int ms_to_next_sample(const struct top_state *state, uint64_t asked_ms)
{
    bool is_first = state->before == NULL && state->interval_ms > FIRST_INTERVAL_MS;
    uint64_t due_ms = asked_ms + (is_first ? FIRST_INTERVAL_MS : state->interval_ms);
    uint64_t now_ms = clock_now_ms(CLOCK_MONOTONIC);
    return state->is_paused ? -1 : due_ms > now_ms ? (int)(due_ms - now_ms) : 0;
}

// Returns the signal that ended it, or 0.
static int run_loop(struct top_state *state, int sampling, int signals)
{
    uint64_t asked_ms = clock_now_ms(CLOCK_MONOTONIC);
    bool is_asking = false;
    int ending = 0;
    while (!state->has_quit && ending == 0) {
        struct pollfd watched[] = {
            {STDIN_FILENO, POLLIN, 0}, {sampling, POLLIN, 0}, {signals, POLLIN, 0}};
        top_draw(state);
        if (poll(watched, 3, is_asking ? -1 : ms_to_next_sample(state, asked_ms)) == 0) {
            asked_ms = clock_now_ms(CLOCK_MONOTONIC);
            is_asking = send(sampling, "?", 1, MSG_NOSIGNAL) == 1;
        }
        if ((watched[0].revents & (POLLHUP | POLLERR | POLLNVAL)) != 0)
            return SIGHUP;
        if (watched[1].revents != 0) {
            take_sample(state, sampling);
            is_asking = false;
        }
        if (watched[2].revents != 0)
            ending = take_signal(signals);
        take_keys(state);
    }
    return ending;
}

bool top_screen_run(struct top_state *state, struct top_sampler *sampler)
{
    sigset_t watched;
    SCREEN *screen = newterm(NULL, stdout, stdin);
    if (screen == NULL)
        return false;
    if (tigetstr("cup") == NULL) { // it cannot move its cursor
        endwin();
        delscreen(screen);
        return false;
    }
    CLEANUP_CLOSE int signals = watch_signals(&watched);
    CLEANUP_CLOSE int sampling = start_sampling(sampler);
    cbreak();
    noecho();
    nodelay(stdscr, TRUE);
    keypad(stdscr, TRUE);
    set_escdelay(ESCAPE_DELAY_MS);
    curs_set(0);
    top_draw_init();
    int ending = run_loop(state, sampling, signals);
    move(LINES - 1, 0); // for the prompt, on a terminal that keeps the picture
    clrtoeol();
    refresh();
    endwin();
    delscreen(screen);
    if (ending != 0 && ending != SIGINT) { // Ctrl-C is a way to quit
        signal(ending, SIG_DFL);
        raise(ending);
        pthread_sigmask(SIG_UNBLOCK, &watched, NULL);
    }
    return true;
}
