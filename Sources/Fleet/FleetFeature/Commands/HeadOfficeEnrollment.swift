import FleetSiteJoin
import NodeCommands
import NodeConfig
import NodeRuntime
import NodeTrust
import Support

/// The fleet's share of `edgenode join`, of `edgenode tls init`, and of joining with a token file.
struct HeadOfficeEnrollment: HeadOfficeAccess {
    func joinSite(_ token: SiteToken, options: JoinOptions) async throws {
        try await SiteJoin(command: options).run(token)
    }

    func joinHeadOffice(_ token: NodeToken, options: JoinOptions) async throws {
        try await SetupJoin(token, options: ConfigurationOptions(config: options.config), json: options.json)
            .run()
    }

    func enroll(with token: SiteToken, configuration: NodeConfiguration) async throws {
        let enroller = try await StateFile.onThread { try SiteEnroller(token, configuration: configuration) }
        _ = try await enroller.enroll()
    }

    func extendSiteAuthority(of configuration: NodeConfiguration) async throws {
        try await configuration.extendSiteAuthority()
    }
}
