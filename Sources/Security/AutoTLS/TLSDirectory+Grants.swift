import FoundationEssentials
import Glibc
import Support

extension TLSDirectory {
    var grantsFile: String { path + "/grants.json" }

    package func readGrants() throws -> NameGrants {
        if access(grantsFile, F_OK) != 0, errno == ENOENT { return NameGrants() }
        let text = try TextFile(grantsFile).text
        guard let grants = try? JSONCoding.decode(NameGrants.self, from: text.utf8) else {
            throw CommandFailure(
                .badData,
                "\(grantsFile) is corrupt, so members get no certificates; restore it from a backup, or remove it and review `edgenode tls grants`"
            )
        }
        return grants
    }

    /// Changes the grants under a lock, because commands and the running node both write them.
    package func changeGrants<Value>(_ change: (inout NameGrants) throws -> Value) throws -> Value {
        try locked {
            let before = try readGrants()
            var grants = before
            let value = try change(&grants)
            if grants != before {
                try write(
                    String(decoding: try JSONCoding.encode(grants), as: UTF8.self) + "\n", to: grantsFile)
            }
            return value
        }
    }
}
