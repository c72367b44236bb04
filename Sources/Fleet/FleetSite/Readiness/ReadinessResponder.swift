import Access
import FleetPlan
import Gossip
import HTTPFront
import OCI
import PeerExchange
import Prefetch
import StatusReport
import Support

import struct FoundationEssentials.Data
import class FoundationEssentials.JSONDecoder
import class FoundationEssentials.JSONEncoder

/// Serves `edgenode rollout wait --image`, and the same question from the site's other nodes (docs/fleet/rollouts.md).
package struct ReadinessResponder: Responder {
    let records: SiteRecords
    let agent: SiteAgent
    let reporter: Reporter
    /// Whether the callers are cluster members. The node that asks has checked the rights of its client.
    let isForMembers: Bool

    private var environment: FleetEnvironment { reporter.environment.value }

    package func respond(to request: Request) -> Answer {
        guard request.method == .get || request.method == .head else {
            return .now(
                .text(.methodNotAllowed, "Method not allowed; use GET.", headers: ["Allow": "GET, HEAD"]))
        }
        return .later {
            do {
                let readiness = try await isForMembers ? answerMember(request) : answerClient(request)
                return .json(Array(try JSONEncoder().encode(readiness)) + [UInt8(ascii: "\n")])
            } catch let denial as AccessDenial {
                return .text(denial.status, denial.reason, headers: denial.headers)
            } catch let failure as CommandFailure where failure.status == .usage {
                return .text(.badRequest, failure.message)
            } catch {
                records.logger.debug("failed to check whether a revision is complete: \(error)")
                return .text(Status(503), "the node cannot check the revision; see edgenode status on it")
            }
        }
    }

    private func answerMember(_ request: Request) async throws -> Readiness {
        let query = try Self.query(of: request)
        let images = query.images.map { wanted($0, includesPrivate: true) }
        return try await local(query, showsErrors: false).readiness(of: images)
    }

    /// The caller must be allowed to read the status, which has the names of the rollouts, and to pull the images.
    private func answerClient(_ request: Request) async throws -> Readiness {
        // A client node learns the names of its rollouts without the status.
        let isFromClientNode = environment.access.clientNode(of: request) != nil
        let viewer = isFromClientNode ? nil : try await StatusViewer(request, environment.access)
        var query = try Self.query(of: request)
        var images: [ImageLookup.Image] = []
        for image in query.images {
            let admission = try await environment.access.admit(
                request, to: .repository(repository(of: image))
            )
            .verdict().get()
            images.append(wanted(image, includesPrivate: admission.includesPrivate && query.includesPrivate))
        }
        if environment.isClientNode {
            query.includesPrivate = images.allSatisfy(\.includesPrivate)
            return try await askSiteNodes(query)
        }
        let own = try await local(query, showsErrors: viewer?.seesMessages == true)
            .readiness(of: images, isForClientNode: isFromClientNode)
        switch own.state {
        case .complete where query.includesNeighbors:
            let others = await askNeighbors(query).filter { !$0.isReady }
            if let failure = others.first(where: { $0.state == .failed }) { return failure }
            return others.first.map { Readiness(.waiting, revision: own.revision, $0.message) } ?? own
        case .unknown where images.allSatisfy(\.includesPrivate):
            // A machine that was added after a revision was superseded never hears of it.
            return await askNeighbors(query).first { $0.state == .superseded } ?? own
        case .unknown:
            return Readiness(
                .unknown,
                own.message
                    + "; private images do not count, because no access rule grants them to this client")
        default: return own
        }
    }

    /// A client node stores no revision, so the node from which it pulls has the answer.
    private func askSiteNodes(_ query: ReadinessQuery) async throws -> Readiness {
        guard let parent = environment.parents.first else {
            return Readiness(.notEnrolled, "\(environment.name) has no valid enrollment; see edgenode status")
        }
        do {
            let bytes = try await Uplink.parent(parent).get(
                query.fields, at: ReadinessQuery.path, limit: 64 << 10, environment)
            return try JSONLimits().decode(Readiness.self, from: bytes)
        } catch let refusal as Uplink.Refusal where [.unauthorized, .forbidden].contains(refusal.kind) {
            return Readiness(.failed, "the site's nodes refuse \(environment.name): \(refusal)")
        } catch {
            return Readiness(.waiting, "none of the site's nodes answers; see edgenode status")
        }
    }

    /// Returns the answers of the site's other nodes that are online, in the order of their names.
    private func askNeighbors(_ query: ReadinessQuery) async -> [Readiness] {
        guard let cluster = environment.node.cluster else { return [] }
        await cluster.waitForNeighbors()
        var own = query
        own.includesNeighbors = false
        let request = TunneledRequest(own.target)
        return await withTaskGroup(of: (name: String, answer: Readiness).self) { group in
            for member in environment.neighbors {
                group.addTask {
                    let reply = try? await cluster.network.tunnel(
                        request, at: member.node, until: .now + .seconds(3))
                    let answer = reply.flatMap {
                        try? JSONDecoder().decode(Readiness.self, from: Data($0.body))
                    }
                    let name = member.name ?? "\(member.node)"
                    let silence = "\(name) does not answer; if it runs release 0.4.0, upgrade it"
                    return (name, answer ?? Readiness(.waiting, silence))
                }
            }
            var answers: [(name: String, answer: Readiness)] = []
            for await answer in group { answers.append(answer) }
            return answers.sorted { $0.name < $1.name }.map(\.answer)
        }
    }

    private static func query(of request: Request) throws -> ReadinessQuery {
        let fields = QueryFields(request.query)
        var query = try ReadinessQuery(
            rollout: fields.values("rollout").first ?? "", images: fields.values("image"),
            includesNeighbors: fields.values("all-nodes").contains("true"))
        query.includesPrivate = !fields.values("private").contains("false")
        return query
    }

    private func local(_ query: ReadinessQuery, showsErrors: Bool) -> NodeReadiness {
        NodeReadiness(
            name: query.rollout, environment: environment, records: records, agent: agent, reporter: reporter,
            showsErrors: showsErrors)
    }

    /// A new node may have yet to learn the names of its parent's registries.
    private func repository(of image: ImageReference) -> Repository {
        (try? environment.prefetcher.storedRepository(of: image)) ?? image.repository
    }

    private func wanted(_ image: ImageReference, includesPrivate: Bool) -> ImageLookup.Image {
        ImageLookup.Image(
            repository: "\(repository(of: image))", tag: image.tag?.text, digest: image.digest?.description,
            includesPrivate: includesPrivate)
    }
}
