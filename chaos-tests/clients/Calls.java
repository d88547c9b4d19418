/** Uses each generated Java client. calls.py takes the same steps. */
final class Calls {
    public static void main(String[] arguments) throws Exception {
        SampleBodies.run();
        System.out.println("Java: sample bodies: ok");
        AtCoordinator.run();
        System.out.println("Java: at coordinator: ok");
        AtRegistrar.run();
        System.out.println("Java: at registrar: ok");
        AtAgent.run("java-agent", "/clinic/agent", "/pharmacy/agent", "token_file");
        System.out.println("Java: at agent: ok");
        AtGateway.run("java-gateway", "/gateway/url", "/gateway/url", "gateway_token_file");
        System.out.println("Java: at gateway: ok");
    }
}
