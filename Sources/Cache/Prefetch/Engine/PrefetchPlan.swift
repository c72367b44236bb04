import GoModule
import OCI
import PullThrough
import Support

/// The state of a prefetch: the items that remain, which grow as manifests and `go.mod` files arrive, and the results.
package struct PrefetchPlan: Sendable {
    package struct File: Sendable, Equatable {
        /// The display name.
        package var name: String
        /// The file's digest or its reference name in the store.
        package var content: String
        package var bytes: Int64
    }

    package struct Summary: Sendable {
        /// The fetched files, including those for which the store had no space.
        package var files: [File] = []
        package var failures: [String]
        /// The kind of each failed fetch or lookup, in order.
        var causes: [FailureKind] = []
        /// See `WarmList.missingToolchains`.
        package var missingToolchains: [String] = []

        package init(failures: [String] = []) { self.failures = failures }
    }

    enum Item: Sendable, CustomStringConvertible {
        case module(WarmList.Item)
        case image(ImageList.Item)
        /// Content that is fetched without the content that it lists.
        case single(ContentID, name: String)

        var description: String {
            switch self {
            case .module(let item): "\(item)"
            case .image(let item): "\(item)"
            case .single(_, let name): name
            }
        }
    }

    enum Outcome: Sendable {
        case fetched(File)
        case requirements(File, GoModFile)
        case resolved(ModuleIdentity)
        case manifest(File, Manifest, Digest)
        case attachments(tagged: [Digest] = [], referrers: [Descriptor] = [])
        /// Success without a file to count.
        case done
        case failed(ContentFailure)
    }

    var modules: WarmList
    var images: ImageList
    private(set) var summary = Summary()
    /// Whether a registry could not say whether a signature's tag exists.
    private(set) var hadLookupOutage = false
    /// A stack, so that one image is complete before the next begins.
    private var waiting: [Item]
    private var totalFiles = 0
    private var moduleFiles = (expected: 0, fetched: Set<String>(), bytes: Int64(0))
    private var rate = RateEstimator()

    init(_ modules: WarmList = WarmList(), _ images: ImageList = ImageList(), items: [Item] = []) {
        (self.modules, self.images, waiting) = (modules, images, items.reversed())
    }

    /// Returns nil if no item is known at present.
    mutating func next() -> Item? {
        if waiting.isEmpty { images.addBatch() }
        moduleFiles.expected += modules.items.count
        let found = modules.removeItems().map(Item.module) + images.removeItems().map(Item.image)
        totalFiles += found.count
        waiting += found.reversed()
        return waiting.popLast()
    }

    /// - Returns: a problem to show to the user.
    mutating func record(_ outcome: Outcome, of item: Item) -> String? {
        switch (outcome, item) {
        case (.fetched(let file), _): count(file)
        case (.requirements(let file, let requirements), .module(.graph(let module, let whole, let root))):
            count(file)
            modules.addGraph(of: requirements, module, whole: whole, root: root)
        case (.manifest(let file, let manifest, let digest), .image(let source)):
            count(file)
            return images.add(contentsOf: manifest, digest, size: file.bytes, for: source).map {
                fail(item, $0)
            }
        case (.resolved(let module), _):
            discount(item)
            modules.add(named: module)
        case (.attachments(let tagged, let referrers), .image(let lookup)):
            discount(item)
            images.attach(tagged, referrers, for: lookup)
        case (.failed(let failure), _): return record(failure, of: item)
        default: discount(item)
        }
        return nil
    }

    private mutating func record(_ failure: ContentFailure, of item: Item) -> String? {
        summary.causes.append(failure.kind)
        if case .image(.companion) = item, failure.kind == .unavailable { hadLookupOutage = true }
        switch item {
        case .image(.companion), .module(.news): discount(item)
        // A module that the database has no record of is not verified by clients either.
        case .module(.sum) where failure.kind == .notFound: discount(item)
        case .image(.referrers):
            discount(item)
            // A client that may pull the image but not its referrers gets the same response from the registry.
            if ![.unauthorized, .denied, .notFound].contains(failure.kind) {
                return "failed to look up \(item): \(failure)"
            }
        case .image(.blob(_, _, _, let url?)) where !failure.isInterruption:
            return fail(
                item, "the registry does not have this layer, and clients fetch it from \(url) (\(failure))")
        default: return fail(item, "\(failure)")
        }
        return nil
    }

    private mutating func fail(_ item: Item, _ reason: String) -> String {
        summary.failures.append("\(item): \(reason)")
        return "\(item): \(reason)"
    }

    private mutating func count(_ file: File) {
        if file.content.hasPrefix("go/") {
            // Several programs may require the same module.
            guard moduleFiles.fetched.insert(file.content).inserted else { return }
            moduleFiles.bytes += file.bytes
        }
        summary.files.append(file)
    }

    /// Removes a lookup from the number of expected files.
    private mutating func discount(_ item: Item) {
        totalFiles -= 1
        if case .module = item { moduleFiles.expected -= 1 }
    }

    mutating func progress(received: Int64, at now: ContinuousClock.Instant) -> WarmProgress {
        // Module sizes are not known in advance, so they are estimated from the modules fetched so far.
        let average = Double(moduleFiles.bytes) / Double(max(1, moduleFiles.fetched.count))
        let total = images.knownBytes + Int64(average * Double(moduleFiles.expected))
        rate.note(received, at: now)
        var progress = WarmProgress()
        (progress.files, progress.totalFiles) = (summary.files.count, totalFiles)
        (progress.bytes, progress.totalBytes) = (received, total > 0 ? total : nil)
        progress.failed = summary.failures.count
        progress.secondsLeft = total > received ? rate.seconds(for: total - received) : nil
        return progress
    }
}
