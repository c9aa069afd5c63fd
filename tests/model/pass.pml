// SPDX-License-Identifier: Apache-2.0
// The pass of one file (fs/lanes/pass.c, fs/files/open_inode.c; rules 2 and 3): I/O threads that
// read and write through it, beside coroutines of the metadata thread that drain and publish it.
//
// Each access of an I/O thread to the word is one step. A coroutine runs alone until it waits, but
// the threads go on between any two of its accesses: `core` is the turn among coroutines.
//
// Checked: no thread writes while the kernel holds pages of the file; none is inside after a drain;
// every coroutine ends, so no wake-up is lost. Each BREAK_ name removes one part of the protocol.
#define READ  1
#define WRITE 2

byte kinds = READ | WRITE, count, wait_count;
bool tell, had_writers = true;
bool core;          // a coroutine is running
bool is_posted;     // `drained` was called, and the metadata thread has not looked yet
byte asleep;        // one bit for each coroutine that waits for it
bool is_lent;       // the kernel holds pages
byte inside, writing;

inline core_enter() { atomic { !core -> core = true } }
inline core_leave() { core = false }

inline pass_leave() {
    atomic { count--; must_tell = (count == 0 && tell) };
    if
    :: must_tell -> atomic { is_posted = true; must_tell = false }
    :: else
    fi
}

proctype lane(byte kind) {
    bool is_in, must_tell;
end:
    do
    :: (kinds & kind) != 0 ->
#ifdef BREAK_COUNT_FIRST
        atomic { count++; is_in = true };
#else
        atomic { count++; is_in = (kinds & kind) != 0 };
#endif
        if
        :: is_in ->
            atomic { inside++; writing = writing + (kind == WRITE); is_in = false };
            assert(kind == READ || !is_lent);
            atomic { inside--; writing = writing - (kind == WRITE) }
        :: else
        fi;
        pass_leave()
    :: break // the guest may fall idle at any time
    od
}

active proctype event_loop() {
end:
    do
    :: atomic { is_posted && !core -> is_posted = false; asleep = 0 }
    od
}

inline drain(me) {
    tell = true;
    kinds = 0;
    wait_count++;
    do
    :: atomic { count == 0 -> break }
    :: atomic { count != 0 -> skip };
        atomic { asleep = asleep | me; core = false };
        atomic { (asleep & me) == 0 && !core -> core = true }
    od;
    atomic { wait_count--; had_writers = false };
    assert(inside == 0 && kinds == 0)
}

#define COVERED (is_lent -> READ : READ | WRITE)
#ifdef BREAK_PUBLISH_IN_DRAIN
#define MAY_PUBLISH true
#else
#define MAY_PUBLISH (wait_count == 0)
#endif

// A direct read or write that came to the metadata thread. It waits while it reads the extents.
proctype publisher() {
    byte wanted;
    core_enter();
    wanted = COVERED;
    core_leave();
    core_enter();
#ifndef BREAK_STALE_KINDS
    wanted = wanted & COVERED;
#endif
    if
    :: MAY_PUBLISH ->
        tell = true;
        kinds = kinds & wanted;
        atomic { had_writers = had_writers || (wanted & WRITE) != 0; kinds = kinds | wanted; wanted = 0 };
        tell = false
    :: else -> wanted = 0
    fi;
    core_leave()
}

// A read into the page cache.
proctype filler(byte me) {
    core_enter();
    if
#ifdef BREAK_KINDS_FOR_WRITERS
    :: (kinds & WRITE) != 0 -> drain(me)
#else
    :: had_writers -> drain(me)
#endif
    :: else
    fi;
    atomic { is_lent = true; assert(writing == 0) };
    core_leave()
}

// A freeze, which drains without the file's lock. Then the kernel drops its pages.
proctype drainer(byte me) {
    core_enter();
    drain(me);
    core_leave();
    atomic { !core -> is_lent = false }
}

init {
    atomic {
        run lane(WRITE); run lane(READ);
        run filler(1); run filler(2); run drainer(4);
        run publisher();
#ifdef MORE
        run lane(WRITE); run lane(READ); run publisher();
#endif
    }
}
