import Access
import Bandwidth
import GoModule
import GoProxyCore
import HTTPFront
import NIOCore
import Prefetch
import RegistryCore
import Support
import Synchronization

/// Serves `FetchRoute`. `end` follows the commit, or the last byte of content for which the store has no space.
package struct FetchResponder: Responder {
    private let service: LocalContentService
    private let content: any Responder

    /// - Parameter content: serves the paths that belong to no image or module, such as checksum tiles.
    package init(_ service: LocalContentService, content: any Responder) {
        (self.service, self.content) = (service, content)
    }

    package func respond(to request: Request) -> Answer {
        guard request.method == .get else {
            return .now(.text(.methodNotAllowed, "only GET is allowed", headers: ["Allow": "GET"]))
        }
        let isPrefetch = request.headers[FetchRoute.priorityHeader] != "client"
        return service.modules.later(request) {
            await Flow.$isPrefetch.withValue(isPrefetch) { await fetch(request) }
        }
    }

    private func fetch(_ request: Request) async -> Response {
        await service.beforePrefetch?()
        let path = String(request.target.dropFirst(FetchRoute.path.count - 1))
        guard let target = target(at: path, query: request.query) else {
            return await read(path, for: request)
        }
        do {
            let opened = try await service.open(target, as: .client(request))
            return Progress {
                _ = try await service.complete(opened, of: target, as: .client(request), progress: $0)
            }.response
        } catch {
            var response =
                (error as? RegistryError)?.response ?? (error as? GoProxyError)?.response
                ?? .text(.internalServerError, "\(error)")
            if case .image(let asked) = target {
                RegistryResponses.finish(&response.headers, namespace: asked.namespace)
            }
            return response
        }
    }

    private func target(at path: String, query: String?) -> LocalContentService.Target? {
        guard !path.hasPrefix("/v2/") else {
            guard let asked = try? RegistryRequest(target: path, query: query) else { return nil }
            return switch asked.endpoint {
            case .base, .catalog: nil
            default: .image(asked)
            }
        }
        let asked = try? GoRequest(parsing: path, databases: service.modules.sumDatabases?.names ?? [])
        return asked?.module == nil ? nil : asked.map { .module($0) }
    }

    /// Handles the request as a `GET` of `path`, and counts the bytes of the response.
    private func read(_ path: String, for request: Request) async -> Response {
        var inner = request
        inner.target = path
        // The response to the inner request must not be cached for this one.
        inner.wantsReuse = false
        inner.headers.remove("Range")
        let response = await content.respond(to: inner).response()
        guard response.status == .ok else { return response }
        return Progress { progress in
            switch response.body {
            case .none: break
            case .bytes(let buffer): progress(Int64(buffer.readableBytes))
            case .array(let bytes): progress(Int64(bytes.count))
            case .file(let slice): progress(BodyPart.file(slice).byteCount)
            case .stream(_, let producer):
                try await withTaskCancellationHandler {
                    while let part = try await producer.next() { progress(part.byteCount) }
                } onCancel: {
                    producer.cancelled()
                }
            }
        }.response
    }

    /// Runs a fetch, and sends a line every second.
    private final class Progress: BodyProducer {
        private final class State: Sendable {
            let unreported = Atomic<Int64>(0)
            let result = OneShot<Result<Void, any Error>>()
        }

        private let state = State()
        private let isAtEnd = Atomic(false)
        private let task: Task<Void, Never>

        init(_ fetch: @escaping @Sendable ((Int64) -> Void) async throws -> Void) {
            task = Task { [state] in
                do {
                    try await fetch { state.unreported.add($0, ordering: .relaxed) }
                    state.result.fulfil(.success(()))
                } catch {
                    state.result.fulfil(.failure(error))
                }
            }
        }

        deinit { task.cancel() }

        var response: Response {
            Response(
                status: .ok, headers: ["Content-Type": FetchRoute.contentType, "Cache-Control": "no-store"],
                body: .stream(length: nil, self))
        }

        func next() async throws -> BodyPart? {
            guard !isAtEnd.load(ordering: .relaxed) else { return nil }
            let result = try? await state.result.value(within: .seconds(1))
            try Task.checkCancellation()
            try result?.get()
            isAtEnd.store(result != nil, ordering: .relaxed)
            let count = state.unreported.exchange(0, ordering: .relaxed)
            return .bytes(ByteBuffer(string: "\(count)\n" + (result == nil ? "" : "end\n")))
        }

        func cancelled() { task.cancel() }
    }
}
