import FleetHeadOffice
import FleetModel
import NodeEnvironment
import NodeTrust
import Support

/// Applies the sites in the chart's values to the site list. It never removes a site. Its methods block.
package struct SiteReconciler {
    /// Sends a change to the running node. Without one, it lists the inventory.
    package typealias Send = (SiteChange?) async throws -> SiteListing

    private struct Applied: Codable, Equatable {
        let site: HeadOfficeValues.Site
        let tokenID: String
    }

    private struct Attempt {
        let wanted: Applied
        let due: ContinuousClock.Instant
        let problem: String?
    }

    /// A repetition renews an expired token, and undoes commands that contradict the values.
    private static let repeatInterval = Duration.seconds(3600)
    private static let retryInterval = Duration.seconds(30)

    private let file: StateFile
    private let secretDirectory: String
    private let log: (String) -> Void
    private let send: Send
    /// By site name. Nil until the first pass on this volume.
    private var applied: [String: Applied]?
    private var attempts: [String: Attempt] = [:]

    /// Whether no pass has run on this volume yet.
    package var isNew: Bool { applied == nil }

    package init(
        _ data: DataDirectory, secretDirectory: String, log: @escaping (String) -> Void, send: @escaping Send
    ) {
        file = StateFile(data.path + "/chart-sites.json")
        self.secretDirectory = secretDirectory
        self.log = log
        self.send = send
        do { applied = try file.read([String: Applied].self) } catch {
            log("warning: cannot read \(file.path), so earlier tokens and labels may remain: \(error)")
            applied = [:]
        }
    }

    /// A site that fails does not keep the others from being applied.
    package mutating func apply(_ sites: [HeadOfficeValues.Site]) async throws -> HeadOfficeReport {
        var next = applied ?? [:]
        var report = HeadOfficeReport(sites: sites.count)
        for site in sites {
            if let reason = await apply(site, to: &next[site.name]) {
                report.noteFailure(reason, ofSite: site.name)
            }
        }
        let unlisted = Set(next.keys).subtracting(sites.map(\.name))
        if !unlisted.isEmpty {
            let existing = Set(try await send(nil).sites.map(\.name))
            for name in unlisted.subtracting(existing) { next[name] = nil }
            for name in unlisted { attempts[name] = nil }
            report.unlisted = unlisted.intersection(existing).sorted()
        }
        if next != applied { try file.write(try JSONCoding.encode(next)) }
        applied = next
        return report
    }

    /// Returns the reason if the site could not be applied.
    private mutating func apply(_ site: HeadOfficeValues.Site, to previous: inout Applied?) async -> String? {
        let secret: String
        do { secret = try site.secret(in: secretDirectory) } catch { return error.message }
        let wanted = Applied(site: site, tokenID: SiteListing.Token.id(hash: SiteToken.hash(of: secret)))
        if let last = attempts[site.name], last.wanted == wanted, .now < last.due {
            if last.problem == nil { previous = wanted }
            return last.problem
        }
        var problem: String?
        do {
            let reply = try await send(site.change(secret: secret, after: previous?.site))
            if reply.changed == true { log("applied the site \(site.name)") }
            if let old = previous?.tokenID, old != wanted.tokenID { try await revoke(old, of: site.name) }
            previous = wanted
        } catch {
            problem = "\(error)"
        }
        attempts[site.name] = Attempt(
            wanted: wanted, due: .now + (problem == nil ? Self.repeatInterval : Self.retryInterval),
            problem: problem)
        return problem
    }

    private func revoke(_ token: String, of site: String) async throws {
        // The other pod, or a command, may have revoked it already.
        guard try await send(nil).tokens.contains(where: { $0.id == token && $0.site == site }) else {
            return
        }
        _ = try await send(SiteChange(.revoke, token))
        log("revoked the previous token of the site \(site); its nodes stay enrolled")
    }
}
