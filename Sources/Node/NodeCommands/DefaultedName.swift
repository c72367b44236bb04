import ArgumentParser

/// An option with a default, which a command can tell from the same value on the command line.
package struct DefaultedName: ExpressibleByArgument {
    package let defaultValueDescription: String
    package let given: String?

    package var text: String { given ?? defaultValueDescription }

    package init(default text: String) {
        defaultValueDescription = text
        given = nil
    }

    package init(argument: String) {
        defaultValueDescription = argument
        given = argument
    }
}
