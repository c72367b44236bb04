import Support

extension CommandFailure.Status {
    /// The exit status of a command that fails this way (sysexits(3)).
    package var exitStatus: Int32 {
        switch self {
        case .incomplete: 1
        case .usage: 64
        case .badData: 65
        case .noInput: 66
        case .unavailable: 69
        case .software: 70
        case .cannotCreate: 73
        case .inputOutput: 74
        case .noPermission: 77
        case .configuration: 78
        case .unusableStore: 79
        }
    }
}
