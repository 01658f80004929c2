/// A system of deterministic members that exchange messages. The search knows its events, the states of its members
/// and the observations of its checks only by number. Members count from 1, and all other numbers from 0.
package protocol SearchModel: AnyObject {
    func traits(ofEvent event: Int) -> EventTraits

    /// Runs an event on a member in this state. The search asks once for each pair that it reaches.
    func transition(from state: Int, by event: Int) -> Transition

    /// Returns the same number for two states of a member if `check` cannot tell them apart.
    func checkedPart(ofState state: Int) -> Int

    /// Checks the states of all members, and returns the new observations.
    func check(_ states: [Int], observations: Int) throws(Violation) -> Int

    /// Checks the `Transition.output` of a member, and returns the new observations. Only an event that does not repeat
    /// may change them.
    func check(output: Int, observations: Int) throws(Violation) -> Int
}

/// What the search must know about an event.
package struct EventTraits {
    /// The only member that the event affects.
    let member: Int
    /// True if the event stays possible after it has happened.
    let repeats: Bool
    let restartsMember: Bool

    package init(member: Int, repeats: Bool, restartsMember: Bool) {
        self.member = member
        self.repeats = repeats
        self.restartsMember = restartsMember
    }
}

/// The effect of an event on a member in one state.
package struct Transition {
    /// The member's next state.
    let state: Int
    /// The events that deliver the messages which the member has sent.
    package var sent: [Int] = []
    /// A result that must be checked and is no part of the state, such as a response to a client.
    package var output: Int?
    /// True for a message that has come too late to change the member, unless the member restarts.
    package var isSpent = false

    package init(to state: Int) { self.state = state }
}

/// A safety property that does not hold.
package struct Violation: Error, CustomStringConvertible {
    package let description: String

    package init(description: String) { self.description = description }
}
