import Foundation
import GoModule
import OCI
import Prefetch
import Support
import Synchronization

/// Requests everything in the module and image lists from the node, a few requests at a time, so that the
/// node caches as much of it as fits.
struct WarmRun: Sendable {
    let client: NodeClient
    /// The number of concurrent requests.
    let width: Int
    /// The pins to create, or nil to pin nothing.
    var pins: WarmPins?
    /// The checksum databases whose records clients will request.
    var databases: [String] = []
    let report: @Sendable (Event) -> Void
    /// The maximum number of attempts per item.
    private static let attempts = 4

    enum Event: Sendable {
        case progress(WarmProgress)
        case failed(String)
    }

    /// A file that one request fetched.
    struct File: Sendable, Equatable {
        /// The display name.
        var name: String
        /// The file's digest or its reference name in the store.
        var content: String
        var bytes: Int64
    }

    struct Summary: Sendable, Equatable {
        var files: [File] = []
        var failures: [String] = []
    }

    /// One request.
    enum Item: Sendable, CustomStringConvertible {
        case module(WarmList.Item)
        case image(ImageList.Item)

        var target: String {
            switch self {
            case .module(let item): item.target
            case .image(let item): item.target
            }
        }

        var description: String {
            switch self {
            case .module(let item): "\(item)"
            case .image(let item): "\(item)"
            }
        }
    }

    enum Outcome: Sendable {
        case came(File)
        case graph(File, GoModFile, ModuleIdentity, whole: Bool, root: Int)
        /// A lookup that yields no file for the node to cache.
        case noted
        case resolved(ModuleIdentity)
        case manifest(File, ImageReference, Manifest, Digest)
        case referrer(File, Repository, Manifest)
        case referrers(Repository, [Descriptor])
        /// An optional item does not exist, which is not an error.
        case absent
        /// The lookup failed, so it is unknown whether the item exists.
        case unknown(Item, reason: String)
        case failed(Item, reason: String)
    }

    /// - Throws: `CancellationError`, in which case the content fetched so far stays cached.
    ///   `NodeClient.Unreachable` as soon as a request cannot reach the node.
    func run(_ modules: WarmList, _ images: ImageList) async throws -> Summary {
        var summary = Summary()
        var (modules, images) = (modules, images)
        var waiting: [Item] = []
        var progress = WarmProgress()
        var pace = RateEstimator()
        // Module sizes are not known in advance, so they are estimated from the modules fetched so far.
        var modulesFound = 0
        var modulesCame = (count: 0, bytes: Int64(0))
        let arrived = Tally()
        func queue() {
            let named = modules.takeItems()
            modulesFound += named.count
            let found = named.map(Item.module) + images.takeItems().map(Item.image)
            progress.totalFiles += found.count
            waiting.append(contentsOf: found.reversed())
        }
        func fail(_ item: Item, _ reason: String) {
            summary.failures.append("\(item): \(reason)")
            report(.failed("\(item): \(reason)"))
        }
        var known: Set<String> = []
        func came(_ file: File, isModule: Bool = false) {
            // Several programs may require the same module.
            guard !isModule || known.insert(file.content).inserted else { return }
            summary.files.append(file)
            if isModule { modulesCame = (modulesCame.count + 1, modulesCame.bytes + file.bytes) }
        }
        func show() {
            progress.files = summary.files.count
            progress.failed = summary.failures.count
            progress.bytes = arrived.bytes
            let modules =
                modulesCame.count == 0
                ? 0 : Double(modulesCame.bytes) / Double(modulesCame.count) * Double(modulesFound)
            let whole = images.knownBytes + Int64(modules)
            progress.totalBytes = whole > 0 ? whole : nil
            pace.note(progress.bytes, at: .now)
            progress.secondsLeft = whole > progress.bytes ? pace.seconds(for: whole - progress.bytes) : nil
            report(.progress(progress))
        }
        queue()
        try await withThrowingTaskGroup(of: Outcome?.self) { group in
            var running = 0
            var isSettled = false
            var asked: [String]? = databases
            // Large layers take a long time, so a timer updates the progress while no request finishes.
            group.addTask {
                try? await Task.sleep(for: .milliseconds(500))
                return nil
            }
            while true {
                try Task.checkCancellation()
                while running < width, let item = waiting.popLast() {
                    group.addTask { try await fetchPinned(item, arrived) }
                    running += 1
                }
                if running == 0 {
                    // First add the versions that only the complete graph determines, then the checksums of
                    // all modules.
                    if !isSettled {
                        isSettled = true
                        modules.addSelectedZips()
                    } else if let databases = asked {
                        asked = nil
                        for database in try await served(among: databases) { modules.addSums(in: database) }
                    } else {
                        break
                    }
                    queue()
                    continue
                }
                guard let next = try await group.next() else { break }
                guard let outcome = next else {
                    show()
                    group.addTask {
                        try? await Task.sleep(for: .milliseconds(500))
                        return nil
                    }
                    continue
                }
                running -= 1
                switch outcome {
                case .came(let file): came(file, isModule: file.content.hasPrefix("go/"))
                case .graph(let file, let requirements, let module, let whole, let root):
                    came(file, isModule: true)
                    modules.addGraph(of: requirements, module, whole: whole, root: root)
                case .resolved(let module):
                    progress.totalFiles -= 1
                    modulesFound -= 1
                    modules.add(named: module)
                case .referrer(let file, let repository, let manifest):
                    came(file)
                    images.add(contentsOfReferrer: manifest, in: repository)
                case .referrers(let repository, let found):
                    progress.totalFiles -= 1
                    for referrer in found { images.add(referrer: referrer, in: repository) }
                case .absent: progress.totalFiles -= 1
                case .noted:
                    progress.totalFiles -= 1
                    modulesFound -= 1
                case .unknown(let item, let reason):
                    progress.totalFiles -= 1
                    report(.failed("failed to look up \(item): \(reason)"))
                case .manifest(let file, let image, let manifest, let digest):
                    came(file)
                    images.addSignatures(of: image, digest)
                    do throws(CommandFailure) {
                        try images.add(contentsOf: manifest, in: image.repository)
                    } catch {
                        fail(.image(.manifest(image)), error.message)
                    }
                case .failed(let item, let reason): fail(item, reason)
                }
                queue()
                show()
            }
            group.cancelAll()
        }
        try await pins?.keepGraph(among: summary.files, besides: modules.modules)
        return summary
    }

    /// Returns the checksum databases that the node serves.
    private func served(among databases: [String]) async throws -> [String] {
        var served: [String] = []
        for database in databases {
            if try await client.get("/sumdb/\(database)/supported").status == 200 { served.append(database) }
        }
        return served
    }

    private func fetchPinned(_ item: Item, _ arrived: Tally) async throws -> Outcome {
        var zip: ModuleIdentity?
        if case .module(.file(let module, .zip)) = item { zip = module }
        if let zip { try await pins?.keep(zip) }
        let outcome = try await fetch(item, arrived)
        switch outcome {
        case .manifest(_, let image, _, let digest):
            // While the upstream is down, a tag may be served as an older image than its current target,
            // which is what the pin would keep.
            guard try await pins?.keep(image) == true,
                case .manifest(_, _, _, let pinned) = try await fetch(item, Tally()), pinned != digest
            else { break }
            try await pins?.release(image)
            return .failed(item, reason: "not pinned: the tag has moved to \(pinned), which is not cached")
        case .failed: if let zip { try await pins?.release(zip) }
        default: break
        }
        return outcome
    }

    /// Fetches an item and retries interrupted responses. The node resumes its download where it stopped.
    private func fetch(_ item: Item, _ arrived: Tally) async throws -> Outcome {
        var attempt = 1
        // The most bytes that any attempt received.
        var furthest = 0
        while true {
            var received = 0
            do {
                return try await ask(item) {
                    received += $0
                    arrived.add($0)
                }
            } catch let error as NodeClient.Unreachable {
                throw error
            } catch {
                guard attempt < Self.attempts, !Task.isCancelled else {
                    let reason = (error as? NodeClient.Interrupted)?.reason ?? "\(error)"
                    return .failed(item, reason: "the response was interrupted: \(reason)")
                }
                // Reset the attempt count if the body got further than before. A body that fails verification
                // ends at the same offset each time.
                attempt = received - furthest > 1 << 20 ? 1 : attempt + 1
                furthest = max(furthest, received)
                try? await Task.sleep(for: .milliseconds(250 * attempt))
            }
        }
    }
}

/// The total bytes received by all concurrent requests.
private final class Tally: Sendable {
    private let count = Atomic<Int64>(0)

    var bytes: Int64 { count.load(ordering: .relaxed) }

    func add(_ bytes: Int) { count.wrappingAdd(Int64(bytes), ordering: .relaxed) }
}
