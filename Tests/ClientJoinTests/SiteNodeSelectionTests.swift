import NodeConfig
import NodeTrust
import Testing

@testable import ClientJoin

@Suite("A client node's choice among its site's nodes")
struct SiteNodeSelectionTests {
    private static let first = "10.0.0.1:4890"
    private static let second = "10.0.0.2:4890"

    private func profile(from sender: String, removing removed: [ClientProfile.Member] = []) throws
        -> ClientProfile
    {
        var profile = ClientProfile(
            site: "shop", tag: try #require(ClientTag(bytes: [1, 2, 3, 4, 5, 6, 7, 8])),
            certificate: "copy of \(sender)", login: "login", sender: sender,
            setup: ClientSetupInfo(registries: [], privateModules: [], sumDatabases: []))
        let members = [
            ClientProfile.Member(key: "a", address: Self.first),
            ClientProfile.Member(key: "b", address: Self.second),
        ]
        profile.members = members.filter { !removed.contains($0) }
        profile.removedMembers = removed
        return profile
    }

    private func answer(from sender: String, removing removed: [ClientProfile.Member] = []) throws
        -> SiteNodeSelection.Answer
    {
        let profile = try profile(from: sender, removing: removed)
        return .profile(profile, from: SiteServer(tag: profile.tag, authority: profile.certificate))
    }

    private func searching() throws -> SiteNodeSelection {
        let enrollment = ClientEnrollment(
            id: "1", key: "till", name: "till", profile: try profile(from: "a"), addresses: [Self.first])
        var selection = SiteNodeSelection(enrollment)
        selection.beginSearch()
        return selection
    }

    @Test func theFirstAnswerWinsAndIsAskedFirstNextTime() throws {
        var selection = try searching()
        selection.note(try answer(from: "b"), from: Self.second)
        selection.note(try answer(from: "a"), from: Self.first)
        selection.endSearch()
        #expect(selection.status == .connected(address: Self.second))
        #expect(selection.addresses == [Self.second, Self.first])
        #expect(selection.enrollment?.profile.certificate == "copy of a")
    }

    @Test func aLateAnswerEndsAnOutage() throws {
        var selection = try searching()
        selection.note(.failure("connection refused"), from: Self.first)
        selection.endSearch()
        #expect(selection.status == .unreachable(reason: "\(Self.first): connection refused"))
        selection.note(try answer(from: "b"), from: Self.second)
        #expect(selection.status == .connected(address: Self.second))
    }

    @Test func aRemovedMemberIsNotUsedAtAnyAddress() throws {
        var selection = try searching()
        let removed = ClientProfile.Member(key: "a", address: Self.first)
        selection.note(try answer(from: "b", removing: [removed]), from: Self.second)
        #expect(selection.addresses == [Self.second])
        selection.beginSearch()
        selection.note(try answer(from: "a"), from: "10.0.0.9:4890")
        selection.endSearch()
        #expect(selection.status == .unreachable(reason: "\(Self.second): no answer"))
    }

    @Test func aRemovalOutlastsAnOutageAndALateAnswer() throws {
        var selection = try searching()
        selection.note(.removal, from: Self.first)
        selection.note(try answer(from: "b"), from: Self.second)
        selection.beginSearch()
        selection.endSearch()
        #expect(selection.status == .removed)
    }
}
