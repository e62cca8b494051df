import type { Application } from "../application.ts";
import { notes } from "./notes.ts";

export const APPLICATIONS: Application[] = [notes];
