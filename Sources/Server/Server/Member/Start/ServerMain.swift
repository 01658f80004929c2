import CMartletPlatform
import Glibc
import Logging
import MartletDataTransfer
import MartletLMDBStore
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletTransport
import Synchronization

/// The entry point of the server process.
package enum ServerMain {
    /// Runs until SIGTERM or SIGINT. Call it on the main thread, before any other thread starts.
    package static func run(arguments: [String], environment: [String: String]) -> Never {
        let configuration = settings(arguments, environment)
        if configuration.isDryRun { describeConversion(configuration) }

        DescriptorLimit.raise()
        let queue: LogQueue
        do { queue = try LogQueue(configuration) } catch {
            ProcessControl.stop(reason: "--log-outputs: \(error)", format: configuration.logFormat)
        }
        _ = WorkerThread.start("martlet-logs") { queue.run() }

        martlet_name_files_in_faults(DamageMarker(configuration).path)
        ProcessControl.logViolations(format: configuration.logFormat, log: queue)
        LMDBDamage.handle { FailStop(configuration, log: queue).reading($0) }

        TaskThreads.start()
        let (stopReasons, stopRequests) = AsyncStream<RestartReason>.makeStream()
        let isRunning = RunningFlag()
        Task {
            do { try await serve(configuration, queue, stopReasons, stopRequests, isRunning) } catch {
                ProcessControl.stop(reason: "\(error)", format: configuration.logFormat, log: queue)
            }
        }

        // The main thread must wait for signals here. In the main loop of Swift's runtime, a signal would end the
        // process.
        while true {
            let received = ProcessControl.waitForStop()
            // A member that is still starting needs no orderly stop.
            if !isRunning.value.load(ordering: .acquiring) {
                flushLog(queue)
                ProcessControl.end(after: received)
            }
            stopRequests.yield(.signal(received))
        }
    }

    /// Reads the flags, the environment and the configuration file. Exits if they are invalid, or after a command that
    /// runs no member, such as `--help`.
    private static func settings(_ arguments: [String], _ environment: [String: String]) -> ServerConfiguration {
        do throws(ConfigurationError) {
            switch try ServerCommand(
                arguments: arguments, environment: environment, readFile: ConfigurationFile.read)
            {
            case .printVersion:
                // Scripts parse the first line.
                print("etcd Version: \(ProductVersion.api)\nMartlet Version: \(ProductVersion.product)")
                exit(0)
            case .printHelp(let text):
                print(text, terminator: "")
                exit(0)
            case .run(let configuration): return configuration
            case .proxy(let configuration): ProxyMain.run(configuration)
            }
        } catch {
            guard error.isUsage else { ProcessControl.stop(reason: error.description) }
            // Scripts expect the texts and the exit code of Go's flag package.
            if isatty(STDERR_FILENO) == 0 { ProcessControl.writeToStandardError(error.description + "\n") }
            ProcessControl.stop(reason: error.description, exitCode: 2)
        }
    }

    private static func describeConversion(_ configuration: ServerConfiguration) -> Never {
        do { print(try EtcdTakeover.dryRun(configuration)) } catch { ProcessControl.stop(reason: "\(error)") }
        exit(0)
    }

    private final class RunningFlag: Sendable { let value = Atomic<Bool>(false) }

    private static func serve(
        _ given: ServerConfiguration, _ queue: LogQueue, _ stopReasons: AsyncStream<RestartReason>,
        _ stopRequests: AsyncStream<RestartReason>.Continuation, _ isRunning: RunningFlag
    ) async throws -> Never {
        let handler = QueueLogHandler(queue: queue, level: given.logLevel)
        let logger = Logger(label: "martlet") { _ in handler }
        logger.info("starting Martlet", metadata: given.startFields)
        for note in given.notes { logger.warning("\(note)") }
        CodeLock.acquire(logger)

        // The lock is held until the process ends. Otherwise a waiting process could take the directory while the
        // member restarts.
        let lock = try await StoreDirectory.waitForLock(given, logger: logger)
        try await VolatileStart.prepare(given, logger: logger)

        guard given.isInContainer else {
            try await runMembers(given, lock, logger, queue, stopReasons, stopRequests, isRunning)
        }
        do { try await runMembers(given, lock, logger, queue, stopReasons, stopRequests, isRunning) } catch {
            guard (error as? StartError)?.isFinal == true else { throw error }
            await ContainerStart(configuration: given, logger: logger).wait("\(error)")
        }
    }

    /// Runs the member in the locked directory, and restarts it whenever it requests that.
    private static func runMembers(
        _ given: ServerConfiguration, _ lock: DirectoryLock, _ logger: Logger, _ queue: LogQueue,
        _ stopReasons: AsyncStream<RestartReason>, _ stopRequests: AsyncStream<RestartReason>.Continuation,
        _ isRunning: RunningFlag
    ) async throws -> Never {
        let configuration = try await ManagedStart.prepare(given, logger: logger)
        var iterator = stopReasons.makeAsyncIterator()
        var restartState: RestartState?
        let runCount = RunCount()

        /// Runs the member until it must restart. Returning releases the member, so that its store can close.
        func runOnce() async throws {
            let number = runCount.value.load(ordering: .acquiring)
            let server = try await RunningMember.launch(
                configuration.followingServers(logger), lock: lock, after: restartState, logger: logger,
                logQueue: queue,
                onServing: {
                    // A signal that follows the line below must find a member to stop.
                    isRunning.value.store(true, ordering: .releasing)
                    logger.info("ready to serve client requests")
                    ProcessControl.notifyReady()
                },
                onRestartRequest: { reason in
                    if reason.isFinal {
                        stopRequests.yield(reason)
                        return
                    }

                    // Only the first request for a restart counts. A second one would stop the next run.
                    let isFirstRequest: Bool = runCount.value.compareExchange(
                        expected: number, desired: number + 1, ordering: .acquiringAndReleasing
                    ).exchanged
                    if isFirstRequest { stopRequests.yield(reason) }
                })
            isRunning.value.store(true, ordering: .releasing)

            let reason: RestartReason = await iterator.next() ?? .signal(SIGTERM)
            if reason.isFinal { await finish(server, reason, configuration, logger, queue, isRunning) }
            restartState = await server.suspend(for: reason)
        }

        while true {
            // Snapshots and repairs are installed by a restart, so that a store is always opened in the same way.
            try await runOnce()
            isRunning.value.store(false, ordering: .releasing)
            await restartState?.waitUntilStoreIsClosed(logger)
        }
    }

    private static func finish(
        _ server: RunningMember, _ reason: RestartReason, _ configuration: ServerConfiguration, _ logger: Logger,
        _ queue: LogQueue, _ isRunning: RunningFlag
    ) async -> Never {
        if case .signal(let received) = reason {
            logger.info(
                "received signal; shutting down", metadata: ["signal": received == SIGINT ? "interrupt" : "terminated"])
            await server.stop(beforeExit: true)
            flushLog(queue)
            ProcessControl.end(after: received)
        }

        let message: String =
            if case .removed = reason {
                "this member was removed from the cluster: its data directory can be deleted"
            } else {
                RestartReason.calledRemovedText
            }
        logger.error(
            "\(message)",
            metadata: [
                "data-dir": "\(configuration.effectiveDataDirectory)",
                // Start scripts wait for these words of etcd.
                "error": "the member has been permanently removed from the cluster",
            ])

        // From here on, a signal stops the process at once.
        if configuration.isInContainer { isRunning.value.store(false, ordering: .releasing) }
        await server.stop(beforeExit: true)

        if configuration.isInContainer {
            let container = ContainerStart(configuration: configuration, logger: logger)
            await container.wait("it was removed from the cluster. \(container.remedy)")
        }

        flushLog(queue)
        exit(0)
    }

    private final class RunCount: Sendable { let value = Atomic<Int>(0) }

    /// Writes the remaining log lines, unless the output is blocked.
    private static func flushLog(_ queue: LogQueue) {
        queue.closeAndWait(milliseconds: ProcessControl.outputMillisecondsMax)
    }
}
