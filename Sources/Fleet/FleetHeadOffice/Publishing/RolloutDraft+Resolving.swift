import ChunkStore
import FleetModel
import OCI
import Prefetch
import Support
import Workloads

extension RolloutDraft {
    /// Resolves the tags to digests, and looks up the module files.
    func resolve(with prefetcher: Prefetcher, notes: inout [String]) async throws -> Rollout.Content {
        var (content, failures) = (Rollout.Content(), [String]())
        var (found, resolved) = (Set<Rollout.Image>(), Set<String>())
        // An entry can select many tags.
        for entry in images where failures.count < 20 && found.count <= Rollout.imageLimit {
            do {
                let selected = try await prefetcher.images(selectedBy: entry.name)
                if try TagSelector(entry.name) != nil {
                    notes.append(TagSelector.note(entry.name, chose: selected))
                }
                for named in selected where resolved.insert("\(named)").inserted {
                    let (image, warning) = try await prefetcher.resolve(named, revalidates: true)
                    if warning != nil {
                        notes.append("\(named) was resolved from the cache and may be outdated")
                    }
                    guard let digest = image.digest else { continue }
                    let link = try await prefetcher.store.peekReference(
                        ReferenceName(prefetcher.pin(of: image)))
                    found.insert(
                        Rollout.Image(
                            image.repository, tag: image.tag, digest: digest,
                            isPrivate: link?.access != .public))
                }
            } catch {
                try Task.checkCancellation()
                failures.append((entry.location.map { "\($0): " } ?? "") + "\(entry.name): \(error)")
            }
        }
        for name in Set(files).sorted() where failures.count < 20 {
            guard let file = try await prefetcher.store.peekReference(ReferenceName(name)) else {
                failures.append("\(name) is not in the store; raise store.capacity and try again")
                continue
            }
            content.files.append(
                Rollout.File(name: name, size: file.size, h1: file.h1, isPrivate: file.access != .public))
        }
        guard failures.isEmpty else { throw CommandFailure(.incomplete, failures.joined(separator: "\n")) }
        content.images = found.sorted { $0.text < $1.text }
        content.settings = settings
        guard content != Rollout.Content() else {
            throw CommandFailure(.usage, "the sources name no image or module")
        }
        return content
    }
}
