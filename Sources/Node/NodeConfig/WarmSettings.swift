import Bandwidth
import Gossip
import OCI
import Support

/// One `[[warm]]` table: content that is prefetched on a schedule.
package struct WarmSettings: Sendable, Equatable {
    /// The name of the list in the status, logs and metrics.
    package var name = ""
    /// Modules, images and files that list them, as accepted by `edgenode warm`.
    package var subjects: [String] = []
    package var times = WarmSchedule()
    /// The platforms to fetch images for; never empty.
    package var platforms = [Platform.ofThisMachine]
    package var pins = false
}

extension WarmSettings: RebuiltSection {
    package static let tableName = "warm"

    static func read(_ tables: [SectionReader]?) -> [WarmSettings] {
        var warm: [WarmSettings] = []
        for section in tables ?? [] {
            var list = WarmSettings()
            list.name = section.read("name", .string, or: list.name)
            if !MemberRecord.isName(list.name) {
                section.refuse(
                    "name",
                    "must be 1 to 63 letters, digits, dots and dashes, such as \"nightly\""
                )
            } else if warm.contains(where: { $0.name == list.name }) {
                section.refuse("name", "\"\(list.name)\" is listed twice; each [[warm]] needs a unique name")
            }
            list.subjects = section.read("what", .subjects, or: list.subjects)
            if !section.has("what") {
                section.refuse("what", "is missing; list modules, images, or files that list them")
            }
            list.times.starts = section.read("at", .starts, or: list.times.starts)
            if !section.has("at") { section.refuse("at", "is missing; set a start time such as \"22:00\"") }
            list.times.end = section.read("until", .minute, or: list.times.end)
            list.platforms = section.read("platforms", .platforms, or: list.platforms)
            list.pins = section.read("pin", .flag, or: list.pins)
            section.finish()
            warm.append(list)
        }
        return warm
    }
}

extension SettingKind where Value == [String] {
    /// The arguments of `edgenode warm`. Files must have absolute paths.
    static var subjects: SettingKind {
        sources.map { (texts: [String]) throws(InvalidSetting) -> [String] in
            guard !texts.isEmpty else { throw InvalidSetting("must list at least one module, image or file") }
            return texts
        }
    }

    /// Like `subjects`, but may be empty.
    static var sources: SettingKind {
        strings.map { (texts: [String]) throws(InvalidSetting) -> [String] in
            for text in texts {
                let isFile = [".sum", ".mod", ".work"].contains(where: text.lowercased().hasSuffix)
                if text == "-" || text.hasPrefix(".") || isFile && !text.hasPrefix("/") {
                    throw InvalidSetting("\"\(text)\" must be an absolute path that starts with \"/\"")
                }
            }
            return texts
        }
    }
}

extension SettingKind where Value == [WarmSchedule.Start] {
    static var starts: SettingKind {
        SettingKind<String>.string.map { (text: String) throws(InvalidSetting) -> WarmSchedule.Start in
            try parsed { () throws(WeekHoursError) in try WarmSchedule.Start(parsing: text) }
        }.list(orNone: "must list at least one time, such as \"22:00\"")
    }
}

extension SettingKind where Value == Int? {
    /// A time of day in minutes since midnight; the empty string is nil.
    static var minute: SettingKind {
        SettingKind<String>.string.map { (text: String) throws(InvalidSetting) -> Int? in
            if text.isEmpty { return nil }
            return try parsed { () throws(WeekHoursError) in try WeekHours.minute(text) % (24 * 60) }
        }
    }
}

extension SettingKind where Value == [Platform] {
    static var platforms: SettingKind {
        SettingKind<Platform>.platform.list(orNone: "must list at least one platform")
    }
}

extension SettingKind where Value == Platform {
    package static var platform: SettingKind {
        SettingKind<String>.string.map { (text: String) throws(InvalidSetting) -> Platform in
            guard let platform = Platform(parsing: text) else {
                throw InvalidSetting(
                    "\"\(text)\" is not a valid platform; use os/architecture[/variant], such as \"linux/arm/v7\""
                )
            }
            return platform
        }
    }
}

extension Platform {
    /// The platform of containers on this machine.
    package static var ofThisMachine: Platform {
        #if arch(arm64)
            Platform(os: "linux", architecture: "arm64")
        #elseif arch(x86_64)
            Platform(os: "linux", architecture: "amd64")
        #elseif arch(arm)
            Platform(os: "linux", architecture: "arm")
        #elseif arch(i386)
            Platform(os: "linux", architecture: "386")
        #elseif arch(powerpc64le)
            Platform(os: "linux", architecture: "ppc64le")
        #elseif arch(riscv64)
            Platform(os: "linux", architecture: "riscv64")
        #elseif arch(s390x)
            Platform(os: "linux", architecture: "s390x")
        #else
            #error("Add the OCI name of this CPU architecture.")
        #endif
    }
}
