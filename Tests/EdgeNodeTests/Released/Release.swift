import Foundation
import Testing

@testable import NodeTestSupport

/// A release whose files are kept in Tests/Data/releases. Each folder has a README.
struct Release: Sendable, CustomTestStringConvertible {
    /// Its commit or version.
    let name: String
    /// The data folder of the node that created the release's cluster.
    let founderData: String
    /// That node's public key.
    let founderKey: String

    static let v48882de = Release(
        name: "48882de", founderData: "closed",
        founderKey: "edgenode-ed25519:TnlTougGFC8sCGRpoi6BGbSPOlNenQyPVF_wcvj0awI")
    static let vf94722c8 = Release(
        name: "f94722c8", founderData: "first",
        founderKey: "edgenode-ed25519:QHmWyekVWT15o-QzAa8GWmd6Q9Kw7c8xZ1GsaJReZ2s")
    static let v030 = Release(
        name: "0.3.0", founderData: "first",
        founderKey: "edgenode-ed25519:KLsP8nDE5XZ8UnheETK55Q_iKBpMQ0ZilIX8CumFzQA")
    static let v040 = Release(
        name: "0.4.0", founderData: "first",
        founderKey: "edgenode-ed25519:C7ZMKo2fEvwaxa31zNAWN_BiUpfH2L3D_LLs-Ukmf0Q")
    static let v050 = Release(
        name: "0.5.0", founderData: "first",
        founderKey: "edgenode-ed25519:mCTcE9x3B3hgdQ-u_QypkAQeLfQUDH42UM5CIEYmv1I")
    static let v060 = Release(
        name: "0.6.0", founderData: "first",
        founderKey: "edgenode-ed25519:zfPFKnmEy44Gh_knVnh4oUvCGdf-EMBS3hsHw32bsvA")
    static let v070 = Release(
        name: "0.7.0", founderData: "first",
        founderKey: "edgenode-ed25519:OcawvAbjpelqKNoDUOo7fglFQMp7vfYwDp6nkrKNe5Y")
    static let all = [v48882de, vf94722c8, v030, v040, v050, v060, v070]

    var folder: String { "\(PackagingTests.root)/Tests/Data/releases/\(name)" }
    var testDescription: String { name }

    /// The time at which the release's tests run, shortly after its files were written.
    var date: Date {
        get throws {
            let row = try read("../dates.txt").split(separator: "\n").first { $0.hasPrefix(name + " ") }
            let text = try #require(row?.split(separator: " ").last, "dates.txt lacks \(name)")
            return try Date(String(text), strategy: .iso8601)
        }
    }

    func read(_ file: String) throws -> String {
        try String(contentsOfFile: "\(folder)/\(file)", encoding: .utf8)
    }

    /// The tab-separated columns of each line of a file, without comments. The file must not be empty.
    func table(_ file: String) throws -> [[String]] {
        let rows = try read(file).split(separator: "\n").filter { !$0.hasPrefix("#") }
            .map { $0.split(separator: "\t", omittingEmptySubsequences: false).map(String.init) }
        try #require(!rows.isEmpty, "\(file) is empty")
        return rows
    }

    /// Everything that the release served from a data folder.
    func served(_ data: String) throws -> [ReleasedSite.Served] {
        try table("data/\(data).txt").map { words in
            try #require(words.count == 4)
            return ReleasedSite.Served(
                path: words[0], isPublic: words[1] == "anybody",
                answer: ReleasedSite.Answer(digest: words[2], type: words[3]))
        }
    }

    /// The paths of the content that was deleted from a data folder.
    func deleted(_ data: String) throws -> [String] { try table("data/\(data).deleted.txt").map { $0[0] } }

    /// Copies the files of /etc/edgenode with mode 0600, and returns the copy's path.
    func copyFiles(to target: TemporaryDirectory) throws -> String {
        let files = target.path + "/etc"
        try FileManager.default.copyItem(atPath: folder + "/etc", toPath: files)
        for name in try FileManager.default.contentsOfDirectory(atPath: files) {
            try FileManager.default.setAttributes(
                [.posixPermissions: 0o600], ofItemAtPath: files + "/" + name)
        }
        return files
    }
}
