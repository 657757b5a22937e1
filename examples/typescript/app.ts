// Deploys the template that `etcd-aws template orders` has written (docs/construct.md#typescript).
import { App, Stack } from "aws-cdk-lib";
import { CfnInclude } from "aws-cdk-lib/cloudformation-include";

const app = new App();

// `etcd-aws template` looks for a stack with this name. The template works only in the account that it was made for.
const stack = new Stack(app, "etcd-aws-cluster-orders", {
  env: { account: "111111111111", region: "us-east-1" },
  terminationProtection: true,
});
new CfnInclude(stack, "Cluster", { templateFile: "orders.template.json" });
