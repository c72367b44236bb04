import ArgumentParser

/// An option with a default, which a command can tell from the same value on the command line.
struct DefaultedName: ExpressibleByArgument {
    let defaultValueDescription: String
    let given: String?

    var text: String { given ?? defaultValueDescription }

    init(default text: String) {
        defaultValueDescription = text
        given = nil
    }

    init(argument: String) {
        defaultValueDescription = argument
        given = argument
    }
}
