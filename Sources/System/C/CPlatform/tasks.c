// Swift's tasks on threads of the caller's choice: see TaskThreads.swift.
#include "CPlatform.h"

#define SWIFT __attribute__((swiftcall))

// Declared by the runtime in swift/Runtime/Concurrency.h, which is not installed. `original` would use libdispatch.
typedef struct {
    void *identity, *implementation;
} Executor;
extern SWIFT void (*swift_task_enqueueGlobal_hook)(void *task, void *original);
extern SWIFT void swift_job_run(void *task, Executor executor);

static void (*enqueue)(void *task);

static SWIFT void take(void *task, void *original) {
    (void)original;
    enqueue(task);
}

void martlet_take_over_tasks(void (*function)(void *task)) {
    enqueue = function;
    swift_task_enqueueGlobal_hook = take;
}

void martlet_run_task(void *task) { swift_job_run(task, (Executor){NULL, NULL}); }
