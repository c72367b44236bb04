import OCI
import Support

/// Signatures, attestations and SBOMs.
extension Prefetcher {
    /// The manifests that a registry has attached to a manifest.
    package struct Attachments: Sendable {
        package var tagged: [Digest] = []
        package var referrers: [Descriptor] = []
        /// Why the lists may be incomplete.
        package var failure: (any Error)?
    }

    /// Asks the registry for the manifests that are attached to a manifest.
    package func findAttachments(
        of digest: Digest, in repository: Repository, tags: [Tag], revalidates: Bool = false
    ) async -> Attachments {
        let lookups: [Tag?] = [nil] + tags
        let options = FetchOptions(priority: priority, revalidates: revalidates)
        return await withTaskGroup(of: Attachments.self) { group in
            for tag in lookups {
                group.addTask {
                    do throws(ContentFailure) {
                        guard let tag else {
                            return Attachments(
                                referrers: try await content.referrers(
                                    of: digest, in: repository, options: options))
                        }
                        let stored = try await content.ensure(
                            .manifest(repository, .tag(tag)), options: options)
                        return Attachments(tagged: [Digest(of: stored.bytes)])
                    } catch { return Attachments(failure: error.kind == .notFound ? nil : error) }
                }
            }
            return await group.reduce(into: Attachments()) { all, part in
                all.tagged += part.tagged
                all.referrers += part.referrers
                all.failure = all.failure ?? part.failure
            }
        }
    }

    /// Fetches what it can of the images' attachments. It skips a registry that was unreachable for two images in a row.
    /// - Parameter width: the number of images at a time.
    /// - Returns: the images for which a later attempt may find more.
    @discardableResult
    package func fetchAttachments(
        of images: [ImageReference], scope: ImageList.Scope = .attachments, revalidates: Bool = false,
        width: Int = 1
    ) async -> [ImageReference] {
        var run = makeRun()
        run.options.revalidates = revalidates
        run.givesUp = { summary in summary.causes.count { $0 == .unavailable } >= 2 * Self.failureLimit }
        var unfinished = Set(images)
        var outages: [RegistryHost: Int] = [:]
        await withTaskGroup(of: (ImageReference, PrefetchPlan?).self) { [run] group in
            var waiting = images[...]
            var running = 0
            while true {
                while running < width, let image = waiting.popFirst() {
                    guard outages[image.repository.registry, default: 0] < 2 else { continue }
                    running += 1
                    group.addTask {
                        var plan = PrefetchPlan(WarmList(), ImageList(platforms(for: image), scope: scope))
                        plan.images.add(image)
                        return (image, (try? await run.fetchItems(of: &plan)) == nil ? nil : plan)
                    }
                }
                guard let (image, plan) = await group.next() else { break }
                running -= 1
                guard let plan else { continue }
                let registry = image.repository.registry
                outages[registry] = plan.hadLookupOutage ? outages[registry, default: 0] + 1 : 0
                if !plan.summary.causes.contains(.unavailable) { unfinished.remove(image) }
            }
        }
        return images.filter(unfinished.contains)
    }
}
