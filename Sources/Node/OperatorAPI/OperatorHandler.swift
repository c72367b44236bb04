import Access
import HTTPFront
import PullThrough

/// A caller that has passed the checks of a route.
package struct OperatorCaller: Sendable {
    package let request: Request
    package let admission: Admission
    /// Discards the lines unless the route's response is streamed.
    package let progress: ProgressSink

    /// The user or token, as records name it.
    package var name: String { admission.user ?? "an anonymous client" }
}

/// A route with the code that performs it. Only `OperatorDispatcher` can run one.
package struct OperatorHandler: Sendable {
    /// Performs a request whose input is already decoded, and writes its audit record.
    typealias Call = @Sendable (Admission, any AuditLog) async throws -> Response

    let rules: RouteRules
    /// Decodes the input.
    let prepare: @Sendable (IncomingRequest) async throws -> Call
}

extension OperatorRoute {
    package func handler(_ perform: @escaping @Sendable (Input, OperatorCaller) async throws -> Output)
        -> OperatorHandler
    {
        OperatorHandler(rules: rules) { incoming in
            let input = try await request.decode(incoming)
            return { admission, log in
                try await response.respond { progress in
                    let caller = OperatorCaller(
                        request: incoming.request, admission: admission, progress: progress)
                    return try await audited(input, of: caller, in: log, perform)
                }
            }
        }
    }

    private func audited(
        _ input: Input, of caller: OperatorCaller, in log: any AuditLog,
        _ perform: (Input, OperatorCaller) async throws -> Output
    ) async throws -> Output {
        func write(_ action: AuditEvent.Action, _ note: AuditNote) {
            log.record(AuditEvent(action, note.subject, client: caller.request.client, reason: note.reason))
        }
        if case .recordRequest(let action, let describe) = audit {
            write(action, describe(input, caller.name))
        }
        let output = try await perform(input, caller)
        if case .record(let action, let describe) = audit, let note = describe(input, output, caller.name) {
            write(action, note)
        }
        return output
    }
}
