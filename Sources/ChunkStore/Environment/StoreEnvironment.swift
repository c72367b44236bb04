import Logging
import Support
import Synchronization

/// The resources that every component of an open store runs on: configuration, directory, clock, log and threads.
package final class StoreEnvironment: Sendable {
    private let settings: Mutex<StoreConfiguration>
    package let layout: StoreLayout
    package let files: any FileSystem
    /// The `AgeClock` time, used for access times.
    package let clock: StoreClock
    package let logger: Logger
    /// The pool for short tasks such as reads and lookups.
    package let pool: BlockingPool
    /// The pool for ingest writes and hashing, so that they do not delay lookups.
    let workers: BlockingPool
    let originals: Originals
    let quarantine: Quarantine

    init(
        configuration: StoreConfiguration, layout: StoreLayout, files: any FileSystem, clock: StoreClock,
        logger: Logger, pool: BlockingPool, workers: BlockingPool
    ) {
        settings = Mutex(configuration)
        self.layout = layout
        self.files = files
        self.clock = clock
        self.logger = logger
        self.pool = pool
        self.workers = workers
        let hasLog: Bool
        do { hasLog = try files.size(at: layout.hostedLog) != nil } catch { hasLog = true }
        originals = Originals(areExpected: hasLog || configuration.hostsContent)
        quarantine = Quarantine(layout: layout, files: files, logger: logger)
    }

    package var configuration: StoreConfiguration { settings.withLock { $0 } }

    /// Applies the size and age limits of `next`.
    func applyLimits(of next: StoreConfiguration) { settings.withLock { $0.applyLimits(of: next) } }
}
