import AutoTLS
import Glibc
import Gossip
import Logging
import NodeConfig
import Support

import class FoundationEssentials.FileManager

/// Reads and writes a node's key, enrollment and learned names, so that they stay consistent after a crash and survive
/// one damaged file (Sources/Node/resources.md). All methods block.
///
/// A change goes to its own file first, and then to the `IdentityRecord`. Writing the enrollment commits a join: the
/// node's key is the one that the enrollment names, even if that key is still pending.
package struct IdentityFiles: Sendable {
    private struct State {
        var key: RecoverableFile
        var enrollment: RecoverableFile
        var names: RecoverableFile
        /// The key that the enrollment names, if `key` is another one.
        var enrolledKey: [UInt8]?
        /// The file of a pending key that has become the node's key.
        var usedPendingKey: String?

        var keyBytes: [UInt8]? { enrolledKey ?? key.bytes }
    }

    /// The fields that both kinds of enrollment have.
    private struct Join: Decodable {
        let id: String
        let key: String
    }

    private let folder: DataDirectory
    private let logger: Logger?
    private var site: SiteEnrollment.Files { SiteEnrollment.Files(dataDirectory: folder.path) }
    private var client: ClientEnrollment.Files { ClientEnrollment.Files(dataDirectory: folder.path) }
    private var isClientNode: Bool { ClientEnrollment.exists(in: folder.path) }

    /// - Parameter logger: receives a message for each repair.
    package init(_ folder: DataDirectory, logger: Logger? = nil) {
        (self.folder, self.logger) = (folder, logger)
    }

    // MARK: reading

    /// The content that `node.key` has once it is repaired, or nil if the node has no valid key.
    package var keyBytes: [UInt8]? { locked { read().keyBytes } }

    /// The same for `site/enrollment.json`.
    package var enrollmentBytes: [UInt8]? { locked { isClientNode ? nil : read().enrollment.bytes } }

    /// Describes the files that `repair` would replace.
    package var damage: [String] {
        let state = locked { read() }
        let described = [state.key, state.enrollment, state.names].compactMap { file in
            file.damage.map { "\(file.path) is \($0.rawValue)" }
        }
        return described
            + (state.enrolledKey == nil ? [] : ["\(folder.key) is not the key that joined the site"])
    }

    /// - Throws: `NodeKeyError`.
    package func loadKey() throws -> NodeKey {
        try locked { try recoveredKey(read()) ?? NodeKeyFile.load(from: folder.key) }
    }

    /// - Throws: `NodeKeyError`.
    func loadOrCreateKey() throws -> NodeKey {
        try locked {
            let state = read()
            if state.keyBytes == nil, !exists(folder.key) { try? removeDockerAuthority() }
            let key = try recoveredKey(state) ?? NodeKeyFile.loadOrCreate(at: folder.key)
            if state.keyBytes == nil { synchronize() }
            return key
        }
    }

    /// Returns no names if the node has stored none.
    package func loadNames() throws -> LearnedNames {
        let bytes = names(copy: IdentityRecord.read(in: folder.path)?.names).bytes
        return try bytes.map { try LearnedNames(parsing: $0) } ?? LearnedNames(in: folder.names)
    }

    private func recoveredKey(_ state: State) throws -> NodeKey? {
        try (state.enrolledKey ?? state.key.recovered).map { try NodeKeyFile.parse($0, path: folder.key) }
    }

    private func id(ofKey bytes: [UInt8]?) -> String? {
        bytes.flatMap { try? NodeKeyFile.parse($0, path: folder.key) }?.id.description
    }

    /// - Parameter change: updates the record with a file that has just been written.
    private func read(after change: (inout IdentityRecord) -> Void = { _ in }) -> State {
        var record = IdentityRecord.read(in: folder.path) ?? IdentityRecord()
        change(&record)
        let keyCopy = exists(folder.key) || isKeyInUse(record) ? record.key : nil
        var state = State(
            key: RecoverableFile(folder.key, copy: keyCopy) { id(ofKey: $0) != nil },
            enrollment: isClientNode
                ? ClientEnrollment.file(in: folder.path, copy: record.enrollment)
                : SiteEnrollment.file(in: folder.path, copy: record.enrollment),
            names: names(copy: record.names))
        guard let bytes = state.enrollment.bytes,
            let enrollment = try? JSONCoding.decode(Join.self, from: bytes)
        else { return state }
        let pendingFile =
            isClientNode ? client.pendingKey(id: enrollment.id) : site.pendingKey(id: enrollment.id)
        let pending = try? StateFile(pendingFile).read()
        if id(ofKey: state.key.bytes) != enrollment.key {
            state.enrolledKey = [pending, record.key].compactMap(\.self).first {
                id(ofKey: $0) == enrollment.key
            }
        }
        if id(ofKey: pending) == enrollment.key { state.usedPendingKey = pendingFile }
        return state
    }

    /// Whether other nodes know this one by its key. If not, a missing key counts as deleted on purpose. So does the
    /// key of a member that has lost `cluster/` too.
    private func isKeyInUse(_ record: IdentityRecord) -> Bool {
        let isHeadOffice = ["inventory.jsonl", "drafts.json"].contains { exists("\(folder.fleet)/\($0)") }
        return record.enrollment != nil || isMember || isHeadOffice && !record.isMember
    }

    private var isMember: Bool { exists(folder.path + "/cluster") }

    private func names(copy: [UInt8]?) -> RecoverableFile {
        var file = RecoverableFile(folder.names, copy: copy) { (try? LearnedNames(parsing: $0)) != nil }
        // Deleting the file is the way to forget the names of former members. Current ones announce theirs again.
        if file.damage == .missing, let copy, var names = try? LearnedNames(parsing: copy) {
            names.members = [:]
            file.bytes = (try? names.encoded()) ?? copy
        }
        return file
    }

    // MARK: writing

    /// Saves an enrollment, and switches to its key if that is pending.
    /// - Parameter isRefresh: saves it only if the current enrollment has the same login.
    /// - Returns: whether it was saved.
    package func save(_ enrollment: SiteEnrollment, isRefresh: Bool) throws -> Bool {
        try locked {
            var enrollment = enrollment
            if isRefresh {
                guard let saved = try SiteEnrollment.read(in: folder.path), saved.login == enrollment.login
                else { return false }
                // `edgenode join` may have changed these since the node loaded the enrollment.
                enrollment.id = saved.id
                enrollment.machine = saved.machine
                enrollment.proxy = saved.proxy
            }
            let bytes = try JSONCoding.encode(enrollment)
            try StateFile(site.enrollment, usesReserve: true).write(bytes)
            synchronize { $0.enrollment = bytes }
            return true
        }
    }

    /// Saves the enrollment of a client node, and switches to its key if that is pending.
    /// - Parameter isRefresh: saves only its profile and addresses, and only if the current enrollment has the same key.
    /// - Returns: whether it was saved.
    package func save(_ enrollment: ClientEnrollment, isRefresh: Bool) throws -> Bool {
        try locked {
            var next = enrollment
            if isRefresh {
                guard let saved = try ClientEnrollment.read(in: folder.path), saved.key == enrollment.key
                else {
                    return false
                }
                next = saved
                next.profile = enrollment.profile
                next.addresses = enrollment.addresses
                next.trust = enrollment.trust
                next.signedLogin = enrollment.signedLogin
                if next == saved { return true }
            } else {
                try installDowngradeGuard()
            }
            let bytes = try JSONCoding.encode(next)
            try StateFile(client.enrollment, usesReserve: true).write(bytes)
            synchronize { $0.enrollment = bytes }
            return true
        }
    }

    /// Deletes a client node's enrollment, key and learned names. After a crash, the node either has all of them, or is no
    /// client node and has none.
    package func removeClientEnrollment() throws {
        try locked {
            // The record in `client/` restores these files for as long as that directory exists.
            for path in [folder.key, folder.names, IdentityRecord.path(in: folder.path, isEnrolled: false)] {
                try remove(path)
            }
            let discarded = client.directory + ".left"
            try remove(discarded)
            try FileManager.default.moveItem(atPath: client.directory, toPath: discarded)
            try remove(discarded)
            try remove(site.enrollment)
            rmdir(site.directory)
        }
    }

    private func remove(_ path: String) throws {
        if exists(path) { try FileManager.default.removeItem(atPath: path) }
    }

    /// The CA of dockerd's tunnels belongs to the node's key. `edgenode clients update` makes a new one.
    private func removeDockerAuthority() throws { try remove(DockerProxySettings.path(in: folder.path)) }

    private func installDowngradeGuard() throws {
        let file = StateFile(site.enrollment)
        guard (try? file.read()) != ClientEnrollment.downgradeGuard else { return }
        try file.write(ClientEnrollment.downgradeGuard)
    }

    package func save(_ names: LearnedNames) throws {
        let bytes = try names.encoded()
        try locked {
            try StateFile(folder.names, usesReserve: true).write(bytes)
            synchronize { $0.names = bytes }
        }
    }

    /// Restores damaged files, completes an interrupted join and updates the record. Failures are only logged, because
    /// reading does not depend on a repair.
    package func repair() { locked { synchronize() } }

    private func synchronize(after change: (inout IdentityRecord) -> Void = { _ in }) {
        let state = read(after: change)
        for file in [state.key, state.enrollment, state.names] { file.repair(logger: logger) }
        do { try installEnrolledKey(state) } catch {
            logger?.error(
                "failed to save the key that joined the site; its copy is used instead",
                metadata: ["reason": "\(error)"])
        }
        // Only an earlier release needs the file, and the next repair tries again.
        if isClientNode { try? installDowngradeGuard() }
        do { try updateRecord(state) } catch {
            logger?.warning(
                "failed to save a copy of the node's key, enrollment and learned names",
                metadata: ["reason": "\(error)"])
        }
    }

    private func installEnrolledKey(_ state: State) throws {
        if let key = state.enrolledKey {
            // A damaged file gets the same key back.
            if state.key.bytes != nil || state.usedPendingKey != nil { try removeDockerAuthority() }
            // A client node must not keep a key with which it could speak for another node.
            if let previous = state.key.bytes, !isClientNode {
                try StateFile(site.previousKey).write(previous)
            }
            try StateFile(folder.key).write(key)
            logger?.notice("replaced \(folder.key) with the key that joined the site")
        }
        if let pending = state.usedPendingKey { unlink(pending) }
    }

    private func updateRecord(_ state: State) throws {
        var record = IdentityRecord()
        (record.key, record.enrollment) = (state.keyBytes, state.enrollment.bytes)
        (record.names, record.isMember) = (state.names.bytes, isMember)
        let isEnrolled = record.enrollment != nil || exists(site.enrollment)
        let path =
            isClientNode
            ? IdentityRecord.clientPath(in: folder.path)
            : IdentityRecord.path(in: folder.path, isEnrolled: isEnrolled)
        let saved = IdentityRecord.read(from: path)
        if record != saved ?? IdentityRecord() {
            try record.write(to: path)
            if saved == nil { logger?.notice("created \(path), which was missing or damaged") }
        }
        let others = [true, false].map { IdentityRecord.path(in: folder.path, isEnrolled: $0) }
        for other in others where other != path { unlink(other) }
    }

    private func exists(_ path: String) -> Bool {
        var status = stat()
        return lstat(path, &status) == 0 || errno != ENOENT && errno != ENOTDIR
    }

    /// Excludes other threads and processes, such as `edgenode join` beside a running node. It is not reentrant.
    private func locked<Value>(_ body: () throws -> Value) rethrows -> Value {
        let descriptor = open(folder.path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { return try body() }
        defer {
            // A child process may have inherited the descriptor, so closing it is not enough.
            flock(descriptor, LOCK_UN)
            close(descriptor)
        }
        while flock(descriptor, LOCK_EX) != 0, errno == EINTR {}
        return try body()
    }
}
