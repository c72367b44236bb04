import Problems

// The allow list of the status. The public view is built field by field, never copied and then cleaned, so a new field is
// private until it is added here. Numbers and configured names are public; text that can name content is not.

extension NodeStatus {
    /// Replaces a message that the caller may not read.
    package static let hiddenMessage = "details are available to operators and in the node's log"
    /// Replaces the name of a transfer that the caller may not pull.
    static let hiddenName = HostedStatus.hiddenName

    /// The status without any content names.
    package var publicView: NodeStatus {
        let problems = activeProblems?.map { $0.hidingFacts(behind: Self.hiddenMessage) }
        let fatal = problems?.first { $0.severity == .fatal }
        var view = NodeStatus(
            version: version, uptimeSeconds: uptimeSeconds,
            notReadyBecause: notReadyBecause.map { _ in fatal?.text ?? Self.hiddenMessage },
            store: store.publicView, upstreams: upstreams.map(\.publicView),
            registries: registries.map(\.publicView), inFlight: inFlight.map(Self.publicView),
            alarms: alarms.map(Self.publicView))
        view.name = name
        view.isClientNode = isClientNode
        view.activeProblems = problems
        view.alarmDetails = alarmDetails?.map { $0.hidingFacts(behind: Self.hiddenMessage) }
        // This concerns only the node's own files and its cluster, and `/readyz` already makes it public.
        view.aloneBecause = aloneBecause
        view.modules = modules.map {
            Modules(versions: $0.versions, replicas: $0.replicas, missingReplicas: $0.missingReplicas)
        }
        view.hosted = hosted?.publicView
        view.peers = peers?.map(\.publicView)
        // These consist of numbers, node names and fixed messages.
        view.survival = survival
        view.offline = offline
        view.siteTraffic = siteTraffic
        view.warming = warming?.map(\.publicView)
        if let content = site?.content { view.site = SiteSection(content.publicView) }
        view.keep = keep.map {
            Keep(
                inUse: $0.inUse, stored: $0.stored, problems: $0.problem == nil ? [] : [Self.hiddenMessage],
                imported: $0.imported)
        }
        view.httpClients = httpClients?.map {
            HTTPClient(address: "hidden", connections: $0.connections, lastSeenSeconds: $0.lastSeenSeconds)
        }
        view.checks = checks?.map {
            Check(name: $0.name, summary: $0.summary, problem: $0.problem.map { _ in Self.hiddenMessage })
        }
        view.certificates = certificates?.map { Certificate(name: $0.name, expires: $0.expires) }
        return view
    }

    /// Returns the status as the caller may see it.
    package func view(for viewer: StatusViewer) async -> NodeStatus {
        var view = viewer.seesMessages ? self : publicView
        for (index, transfer) in inFlight.enumerated() {
            let isVisible = await viewer.sees(name: transfer.name, isPrivate: transfer.isPrivate)
            view.inFlight[index].name = isVisible ? transfer.name : Self.hiddenName
        }
        for (index, registry) in registries.enumerated() {
            guard let repository = registry.pushes?.refusedRepository,
                await viewer.sees(.repository(repository), isPrivate: true)
            else { continue }
            view.registries[index].pushes?.detail = registry.pushes?.detail
        }
        view.hosted?.missing = await hosted?.missing?.view(for: viewer)
        view.hosted?.unavailable = await hosted?.unavailable?.view(for: viewer)
        view.hosted?.underReplicated = await hosted?.underReplicated?.view(for: viewer)
        if let hosted = view.hosted { view.activeProblems = view.activeProblems.map(hosted.naming) }
        return view
    }

    private static func publicView(of transfer: InFlight) -> InFlight {
        InFlight(
            name: hiddenName, receivedBytes: transfer.receivedBytes, totalBytes: transfer.totalBytes,
            readers: transfer.readers, isPrivate: transfer.isPrivate)
    }

    private static let timeLength = "2030-01-31T12:00:00.000Z ".utf8.count

    /// Keeps only the leading timestamp of an alarm.
    private static func publicView(of alarm: String) -> String {
        let time = alarm.utf8.prefix { "0123456789-T:.Z ".utf8.contains($0) }.prefix(timeLength)
        return (time.count == timeLength ? String(decoding: time, as: UTF8.self) : "")
            + "alarm: \(hiddenMessage)"
    }
}

extension NodeStatus.Store {
    fileprivate var publicView: Self {
        var view = Self(
            bytes: bytes, capacity: capacity, objects: objects, references: references,
            evictedObjects: evictedObjects, evictedBytes: evictedBytes)
        (view.diskBytes, view.diskFreeBytes) = (diskBytes, diskFreeBytes)
        // This is one of the store's fixed messages.
        view.notKeptBecause = notKeptBecause
        return view
    }
}

extension NodeStatus.Upstream {
    /// The detail of a healthy upstream only says when it was contacted. Otherwise it is an error, which can
    /// contain a repository URL.
    fileprivate var publicView: Self {
        Self(name: name, url: url, isHealthy: isHealthy, detail: isHealthy ? detail : "", isParent: isParent)
    }
}

extension NodeStatus.Registry {
    fileprivate var publicView: Self {
        var view = Self(
            name: name, isAsked: isAsked, rateLimit: rateLimit, rateLimitRemaining: rateLimitRemaining,
            resumesInSeconds: resumesInSeconds,
            cached: CachedImageTotals(
                repositories: cached.repositories, tags: cached.tags, bytes: cached.bytes))
        view.hosting = hosting.map {
            HostingStatus(quota: $0.quota, replicas: $0.replicas, missingReplicas: $0.missingReplicas)
        }
        view.pushes = pushes.map { pushes in
            var view = Pushes(detail: pushes.detail.map { _ in NodeStatus.hiddenMessage })
            (view.waiting, view.refused, view.oldestSeconds) = (
                pushes.waiting, pushes.refused, pushes.oldestSeconds
            )
            return view
        }
        return view
    }
}

extension HostedStatus {
    fileprivate var publicView: Self {
        var view = Self(isKnown: isKnown)
        (view.missing, view.unavailable) = (missing?.publicView, unavailable?.publicView)
        (view.underReplicated, view.unconfigured) = (underReplicated?.publicView, unconfigured.publicView)
        view.isUnconfiguredShared = isUnconfiguredShared
        view.logFailure = logFailure.map { _ in NodeStatus.hiddenMessage }
        view.warnings = warnings.map { _ in
            Notice("a hosting setting has no effect", remedy: NodeStatus.hiddenMessage)
        }
        return view
    }
}

extension HostedStatus.List {
    fileprivate var publicView: Self {
        Self(
            total: total,
            items: items.map {
                .init(name: NodeStatus.hiddenName, replicas: $0.replicas, wantedReplicas: $0.wantedReplicas)
            })
    }

    /// Hosted content is always private.
    fileprivate func view(for viewer: StatusViewer) async -> Self {
        var view = publicView
        for (index, item) in items.enumerated() {
            guard let name = item.storeName, await viewer.sees(name: name, isPrivate: true) else { continue }
            view.items[index] = item
        }
        return view
    }
}

extension NodeStatus.Peer {
    fileprivate var publicView: Self {
        Self(
            node: node, zone: zone, state: state, address: address,
            roundTripMilliseconds: roundTripMilliseconds,
            objects: objects, receivedBytes: receivedBytes, sentBytes: sentBytes, badDataCount: badDataCount,
            lastBadData: lastBadData.map { _ in NodeStatus.hiddenMessage }, software: software, name: name)
    }
}

extension NodeStatus.Warming {
    fileprivate var publicView: Self {
        var view = Self(name: name, failedFiles: failedFiles)
        view.progress = progress.map {
            Progress(
                files: $0.files, totalFiles: $0.totalFiles, failedFiles: $0.failedFiles, bytes: $0.bytes,
                totalBytes: $0.totalBytes, secondsLeft: $0.secondsLeft)
        }
        (view.startsInSeconds, view.endedSecondsAgo) = (startsInSeconds, endedSecondsAgo)
        view.lastFailure = lastFailure.map { _ in NodeStatus.hiddenMessage }
        return view
    }
}
