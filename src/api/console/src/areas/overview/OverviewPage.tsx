import { Page } from "@/ui";
export const OverviewPage = () => <Page title="Overview" />;
