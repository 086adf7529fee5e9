/** Not nested, because Dubbo ignores changes in the mapping of a nested interface. */
public interface Greeter {
    String greet(String name);
}
